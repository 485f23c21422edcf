# SPDX-License-Identifier: Apache-2.0
# A job for Sidekiq with its default settings. As a program it adds jobs until the file `enough` exists.
require "sidekiq"

class Note
  include Sidekiq::Worker
  def perform(name, number) = File.write(name, "#{number}\n", mode: "a")
end

if $PROGRAM_NAME == __FILE__
  0.step do |number|
    break if File.exist?("enough")
    Note.perform_async("done", number)
    Note.new.perform("added", number)
    sleep 0.1
  end
end
