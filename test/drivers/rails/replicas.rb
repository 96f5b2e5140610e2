# Writes rows and reads each one back at once, with the database.yml and the line for ApplicationRecord in the two files.

ENV['RAILS_ENV'] = 'production'
require 'active_record'
require 'yaml'

ActiveRecord::Base.configurations = YAML.safe_load(File.read(ARGV[0]), aliases: true)
ActiveRecord::Base.establish_connection # as Rails does at its start

class ApplicationRecord < ActiveRecord::Base
  self.abstract_class = true
  class_eval File.read(ARGV[1])
end

class Note < ApplicationRecord
end

200.times do
  id = Note.create!.id
  note = ActiveRecord::Base.connected_to(role: :reading) { Note.select('id, pg_is_in_recovery() AS on_standby').find(id) }
  raise 'the read has run on the primary' unless note.on_standby
end
