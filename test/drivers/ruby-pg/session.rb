# The Ruby client of test/drivers/sessions, which describes its input and output.

require 'pg'

INSERT = "INSERT INTO events (key, moods) VALUES ($1, '{sad,glad}')".freeze

def run(db, step, key)
  case step
  when 'statement' then db.exec_prepared('insert', [key])
  when 'transaction'
    db.transaction do
      db.exec_prepared('insert', [key])
      db.exec_params(INSERT, [key])
    end
  when 'batch' then db.exec("#{INSERT.sub('$1', db.escape_literal(key))};" * 2)
  when 'copy' then db.copy_data('COPY events (key, moods) FROM STDIN') { db.put_copy_data("#{key}\t{sad,glad}\n" * 2) }
  when 'begin', 'commit' then db.exec(step)
  when 'ping' then db.exec(';') # This is the check of Active Record.
  else raise ArgumentError, step
  end
end

$stdout.sync = true
db = PG.connect(ARGV[0])
db.exec('SET search_path = shop')
db.prepare('insert', INSERT)
$stdin.each_line do |line|
  run(db, *line.split)
  puts '00000'
rescue PG::ServerError => e
  puts "#{e.result.error_field(PG::PG_DIAG_SQLSTATE)} #{e.message.inspect}"
end
