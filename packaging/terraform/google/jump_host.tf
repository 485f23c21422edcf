# SPDX-License-Identifier: Apache-2.0
# The optional jump host. common_jump_host.tf has its variables and its configuration.

locals {
  jump_host_address = one(google_compute_address.jump[*].address)

  # A rule without ports denies. An existing network may have wider rules, whose default priority is 1000.
  jump_host_rules = {
    ssh        = { direction = "INGRESS", ranges = var.jump_host_cidrs, ports = { tcp = ["22"] } }
    vms        = { direction = "EGRESS", ranges = formatlist("%s/32", var.addresses), ports = local.jump_host_ports }
    balancer   = { direction = "EGRESS", ranges = ["${var.load_balancer_address}/32"], ports = { tcp = [local.redis_port] } }
    others-in  = { direction = "INGRESS", ranges = ["0.0.0.0/0"], ports = {} }
    others-out = { direction = "EGRESS", ranges = ["0.0.0.0/0"], ports = {} }
  }
}

resource "google_compute_address" "jump" {
  count  = local.has_jump_host ? 1 : 0
  name   = local.jump_host_name
  region = var.region
}

resource "google_compute_firewall" "jump" {
  for_each           = { for name, rule in local.jump_host_rules : name => rule if local.has_jump_host }
  name               = "${local.jump_host_name}-${each.key}"
  project            = local.network_project
  network            = local.network
  direction          = each.value.direction
  priority           = length(each.value.ports) > 0 ? 900 : 901
  source_ranges      = each.value.direction == "INGRESS" ? each.value.ranges : null
  destination_ranges = each.value.direction == "EGRESS" ? each.value.ranges : null
  target_tags        = [local.jump_host_name]

  dynamic "allow" {
    for_each = each.value.ports
    content {
      protocol = allow.key
      ports    = allow.value
    }
  }

  dynamic "deny" {
    for_each = length(each.value.ports) > 0 ? [] : ["all"]
    content {
      protocol = deny.value
    }
  }
}

# cloud-init reads the user data only at the first boot, so a change must replace the host.
resource "terraform_data" "jump" {
  count            = local.has_jump_host ? 1 : 0
  triggers_replace = sha256(local.jump_host_user_data)
}

resource "google_compute_instance" "jump" {
  count        = local.has_jump_host ? 1 : 0
  name         = local.jump_host_name
  zone         = local.zones[0]
  machine_type = coalesce(var.jump_host_machine_type, "e2-micro")
  metadata     = { user-data = local.jump_host_user_data, block-project-ssh-keys = "true", enable-oslogin = "false" }
  tags         = [local.jump_host_name]
  labels       = var.tags

  allow_stopping_for_update = true

  shielded_instance_config {
    enable_secure_boot = true
  }

  boot_disk {
    initialize_params {
      image = "projects/ubuntu-os-cloud/global/images/family/ubuntu-2404-lts-amd64"
      type  = "pd-standard"
      size  = 10
    }
  }

  network_interface {
    subnetwork = local.subnet_id
    access_config {
      nat_ip = google_compute_address.jump[0].address
    }
  }

  lifecycle {
    ignore_changes       = [boot_disk[0].initialize_params[0].image]
    replace_triggered_by = [terraform_data.jump[count.index]]
  }

  # Before the forwarding rule exists, this host could get one of the cluster's addresses.
  depends_on = [google_compute_firewall.jump, google_compute_forwarding_rule.redis]
}
