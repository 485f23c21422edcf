# SPDX-License-Identifier: Apache-2.0
# The guest's image, which Google imports from a bucket.
# A VM has its own copy, so it does not need the image from which it was created.

locals {
  certificate = filebase64(var.secure_boot_certificate_file)
}

resource "google_storage_bucket" "images" {
  name                        = "avocado-images-${google_service_account.vms.unique_id}"
  location                    = var.region
  uniform_bucket_level_access = true
  public_access_prevention    = "enforced"
  labels                      = var.tags
}

resource "google_storage_bucket_object" "guest" {
  name         = "${local.image_hash}.tar.gz"
  bucket       = google_storage_bucket.images.name
  source       = var.image_file
  content_type = "application/gzip"
}

resource "google_compute_image" "guest" {
  name              = "${var.name}-${substr(local.image_hash, 0, 16)}"
  storage_locations = [var.region]
  labels            = var.tags

  raw_disk {
    source = "https://storage.googleapis.com/${google_storage_bucket.images.name}/${google_storage_bucket_object.guest.name}"
  }

  dynamic "guest_os_features" {
    for_each = ["UEFI_COMPATIBLE", "GVNIC", "TDX_CAPABLE"]
    content {
      type = guest_os_features.value
    }
  }

  shielded_instance_initial_state {
    pk {
      content   = local.certificate
      file_type = "X509"
    }
    keks {
      content   = local.certificate
      file_type = "X509"
    }
    dbs {
      content   = local.certificate
      file_type = "X509"
    }
  }
}
