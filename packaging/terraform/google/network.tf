# SPDX-License-Identifier: Apache-2.0
# The network, the firewall and the internal load balancer.

locals {
  subnet_id            = local.new_network ? google_compute_subnetwork.vms[0].id : var.subnet_id
  network              = local.new_network ? google_compute_network.cluster[0].self_link : data.google_compute_subnetwork.existing[0].network
  existing_subnet_cidr = one(data.google_compute_subnetwork.existing[*].ip_cidr_range)

  # The firewall of a shared VPC is in the project of its network.
  network_project = local.new_network ? null : split("/", var.subnet_id)[1]

  allowed = merge({
    members       = { ports = { tcp = local.cluster_tcp_ports, udp = local.cluster_udp_ports }, sources = formatlist("%s/32", var.addresses) }
    admins        = { ports = { tcp = local.cluster_tcp_ports, udp = local.cluster_udp_ports }, sources = var.admin_cidrs }
    clients       = { ports = { tcp = [local.redis_port] }, sources = var.client_cidrs }
    health-checks = { ports = { tcp = [local.health_port] }, sources = ["35.191.0.0/16", "130.211.0.0/22"] }
    }, {
    for host in google_compute_instance.jump : "jump-host" => { ports = local.jump_host_ports, sources = ["${host.network_interface[0].network_ip}/32"] }
  })
}

data "google_compute_subnetwork" "existing" {
  count   = local.new_network ? 0 : 1
  project = local.network_project
  region  = var.region
  name    = basename(var.subnet_id)
}

resource "google_compute_network" "cluster" {
  count                   = local.new_network ? 1 : 0
  name                    = var.name
  auto_create_subnetworks = false
}

resource "google_compute_subnetwork" "vms" {
  count                    = local.new_network ? 1 : 0
  name                     = var.name
  region                   = var.region
  network                  = local.network
  ip_cidr_range            = local.subnet_cidr
  private_ip_google_access = true
}

# Google allows one change of a network's routes at a time.
resource "google_compute_network_peering" "to_peer" {
  count        = var.peer_network_id == null ? 0 : 1
  name         = var.name
  network      = local.network
  peer_network = var.peer_network_id
  depends_on   = [google_compute_subnetwork.vms]

  import_custom_routes = var.peer_vpn
}

resource "google_compute_network_peering" "from_peer" {
  count        = var.peer_network_id == null ? 0 : 1
  name         = var.name
  network      = var.peer_network_id
  peer_network = local.network
  depends_on   = [google_compute_network_peering.to_peer]

  export_custom_routes = var.peer_vpn
}

# The VMs have no public address, but the CAS fetches collateral from Intel.
resource "google_compute_router" "outbound" {
  count   = local.new_network ? 1 : 0
  name    = "${var.name}-outbound"
  region  = var.region
  network = local.network
}

resource "google_compute_router_nat" "outbound" {
  count                              = local.new_network ? 1 : 0
  name                               = "${var.name}-outbound"
  region                             = var.region
  router                             = google_compute_router.outbound[0].name
  nat_ip_allocate_option             = "AUTO_ONLY"
  source_subnetwork_ip_ranges_to_nat = "ALL_SUBNETWORKS_ALL_IP_RANGES"
}

resource "google_compute_firewall" "allowed" {
  for_each                = local.allowed
  name                    = "${var.name}-${each.key}"
  project                 = local.network_project
  network                 = local.network
  priority                = 900
  source_ranges           = each.value.sources
  target_service_accounts = [google_service_account.vms.email]

  dynamic "allow" {
    for_each = each.value.ports
    content {
      protocol = allow.key
      ports    = allow.value
    }
  }
}

# An existing network may have wider rules, whose default priority is 1000.
resource "google_compute_firewall" "others" {
  name                    = "${var.name}-others"
  project                 = local.network_project
  network                 = local.network
  priority                = 901
  source_ranges           = ["0.0.0.0/0"]
  target_service_accounts = [google_service_account.vms.email]

  deny {
    protocol = "all"
  }
}

# No other machine can take a reserved address while its VM is being replaced.
resource "google_compute_address" "vm" {
  count        = 3
  name         = local.vm_names[count.index]
  region       = var.region
  subnetwork   = local.subnet_id
  address_type = "INTERNAL"
  address      = var.addresses[count.index]
}

resource "google_compute_instance_group" "vm" {
  count   = 3
  name    = local.vm_names[count.index]
  zone    = local.zones[count.index]
  network = local.network
}

resource "google_compute_instance_group_membership" "vm" {
  count          = 3
  zone           = local.zones[count.index]
  instance_group = google_compute_instance_group.vm[count.index].name
  instance       = google_compute_instance.vm[count.index].self_link

  # A deleted VM leaves its group, although its replacement has the same name.
  lifecycle {
    replace_triggered_by = [google_compute_instance.vm[count.index].instance_id]
  }
}

resource "google_compute_region_health_check" "ready" {
  name   = "${var.name}-ready"
  region = var.region

  # A gateway that is cut off fails the check after 1.5 s, and gets no new connection 2 s later.
  check_interval_sec  = 1
  timeout_sec         = 1
  unhealthy_threshold = 2

  http_health_check {
    port         = local.health_port
    request_path = "/ready"
  }
}

resource "google_compute_region_backend_service" "redis" {
  name                  = var.name
  region                = var.region
  network               = local.network
  load_balancing_scheme = "INTERNAL"
  protocol              = "TCP"
  health_checks         = [google_compute_region_health_check.ready.id]

  # Redis clients keep their connections, so a longer wait would only delay the replacement of a VM.
  connection_draining_timeout_sec = 10

  dynamic "backend" {
    for_each = google_compute_instance_group.vm
    content {
      group          = backend.value.self_link
      balancing_mode = "CONNECTION"
    }
  }

  depends_on = [google_compute_instance_group_membership.vm]
}

resource "google_compute_forwarding_rule" "redis" {
  name                  = var.name
  region                = var.region
  network               = local.network
  subnetwork            = local.subnet_id
  load_balancing_scheme = "INTERNAL"
  backend_service       = google_compute_region_backend_service.redis.id
  ip_address            = var.load_balancer_address
  ip_protocol           = "TCP"
  ports                 = [local.redis_port]
  allow_global_access   = true # For clients in the network's other regions.
  labels                = var.tags
}
