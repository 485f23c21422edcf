# SPDX-License-Identifier: Apache-2.0
# A job for Sidekiq with its default settings. As a program it adds jobs until the file `enough` exists.
require "sidekiq"

# For stalls as long as its default of 5 s. It cannot repeat a pipeline that has had its first reply.
Sidekiq.redis = { network_timeout: Integer(ENV["SIDEKIQ_TIMEOUT"]) } if ENV["SIDEKIQ_TIMEOUT"] && !Sidekiq.server?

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
