# SPDX-License-Identifier: Apache-2.0
# An Avocado cluster of three confidential VMs with TDX on Google Cloud: docs/operate/clouds/google.md

terraform {
  required_version = ">= 1.9"
  required_providers {
    google = {
      source  = "hashicorp/google"
      version = "~> 7.33"
    }
  }
}

locals {
  zones = var.zones != null ? var.zones : formatlist("${var.region}-%s", ["a", "b", "c"])
  cloud_settings = {
    balancer        = var.load_balancer_address
    bucket-endpoint = local.has_bucket ? "https://storage.googleapis.com" : null
  }
}

data "google_compute_machine_types" "offered" {
  count  = 3
  zone   = local.zones[count.index]
  filter = "name = \"${var.machine_type}\""

  lifecycle {
    postcondition {
      condition     = length(self.machine_types) > 0
      error_message = "${self.zone} does not offer ${var.machine_type}; 'gcloud compute machine-types list --filter name=${var.machine_type}' lists the zones that do."
    }
  }
}

resource "google_service_account" "vms" {
  account_id   = "${var.name}-vms"
  display_name = "The VMs of the Avocado cluster ${var.name}"
}

resource "google_compute_instance" "vm" {
  count        = 3
  name         = local.vm_names[count.index]
  zone         = local.zones[count.index]
  machine_type = var.machine_type
  metadata     = { user-data = local.user_data }
  labels       = var.tags

  confidential_instance_config {
    enable_confidential_compute = true
    confidential_instance_type  = "TDX"
  }

  # Only Secure Boot keeps the host from changing the kernel's command line (ADR 296).
  shielded_instance_config {
    enable_secure_boot = true
    enable_vtpm        = true
  }

  # A VM with TDX cannot migrate. Google stops it for maintenance, and starts it again.
  scheduling {
    on_host_maintenance = "TERMINATE"
    automatic_restart   = true
  }

  boot_disk {
    initialize_params {
      image = google_compute_image.guest.self_link
      type  = "pd-balanced"
      size  = 10
    }
  }

  attached_disk {
    source      = google_compute_disk.data[count.index].self_link
    device_name = "data"
  }

  network_interface {
    subnetwork = local.subnet_id
    network_ip = google_compute_address.vm[count.index].address
    nic_type   = "GVNIC"
  }

  service_account {
    email  = google_service_account.vms.email
    scopes = ["https://www.googleapis.com/auth/devstorage.read_write"]
  }

  # A change would stop all three VMs at once. A VM takes the new values when it is replaced with -replace.
  lifecycle {
    ignore_changes = [boot_disk[0].initialize_params[0].image, machine_type, metadata]
  }

  depends_on = [google_compute_firewall.others, google_compute_router_nat.outbound]
}

resource "google_compute_disk" "data" {
  count  = 3
  name   = "${local.vm_names[count.index]}-data"
  zone   = local.zones[count.index]
  type   = "pd-balanced"
  size   = var.disk_gb
  labels = var.tags

  # The resource below protects the disks. PREVENT would also keep an empty disk in a zone that has refused its VM.
  deletion_policy = "DELETE"
}

# The provider would shrink a disk by replacing it with an empty one. This resource exists once the whole cluster has been
# created, and must be destroyed before any data disk can be, which it refuses.
resource "terraform_data" "deletion_protection" {
  input            = var.deletion_protection
  triggers_replace = google_compute_disk.data[*].disk_id
  depends_on       = [google_compute_forwarding_rule.redis]

  provisioner "local-exec" {
    when    = destroy
    command = self.output ? "echo This would delete a data disk. To permit that, first apply deletion_protection = false. && exit 1" : "exit 0"
  }
}

module "bucket" {
  source = "./bucket"
  count  = local.has_bucket ? 1 : 0
  name   = var.backup_bucket
  region = var.region
  tags   = var.tags
}

resource "google_storage_bucket_iam_member" "backups" {
  count  = local.has_bucket ? 1 : 0
  bucket = module.bucket[0].name
  role   = "roles/storage.objectUser"
  member = "serviceAccount:${google_service_account.vms.email}"
}

output "backup_url" {
  description = "The location of backups, for the policy and for 'avocado restore'."
  value       = local.has_bucket ? "s3://${var.backup_bucket}/avocado" : null
}
