# SPDX-License-Identifier: Apache-2.0
# The storage of backups. As on Azure it is a module, so that the same 'tofu state rm' lets it outlive the cluster.

variable "name" { type = string }
variable "region" { type = string }
variable "tags" { type = map(string) }

resource "google_storage_bucket" "backups" {
  name                        = var.name
  location                    = var.region
  uniform_bucket_level_access = true
  public_access_prevention    = "enforced"
  labels                      = var.tags

  versioning {
    enabled = true
  }

  # Whoever may delete an object may also delete its versions, but cannot shorten this time.
  soft_delete_policy {
    retention_duration_seconds = 7 * 24 * 3600
  }

  lifecycle_rule {
    condition {
      days_since_noncurrent_time = 7
      with_state                 = "ARCHIVED"
    }
    action {
      type = "Delete"
    }
  }

  lifecycle_rule {
    condition {
      age = 2
    }
    action {
      type = "AbortIncompleteMultipartUpload"
    }
  }

  lifecycle {
    prevent_destroy = true
  }
}

output "name" {
  value = google_storage_bucket.backups.name
}
