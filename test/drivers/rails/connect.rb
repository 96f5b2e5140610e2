# Connects with the URL in the first argument, and runs the statement in the second.
require 'active_record'

ActiveRecord::Base.establish_connection(ARGV[0])
ActiveRecord::Base.connection.execute(ARGV[1])
