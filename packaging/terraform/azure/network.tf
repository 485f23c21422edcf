# SPDX-License-Identifier: Apache-2.0
# The network, the firewall and the internal load balancer.

locals {
  subnet_id            = local.new_network ? azurerm_subnet.vms[0].id : var.subnet_id
  existing_subnet_cidr = local.new_network ? null : [for range in data.azurerm_subnet.existing[0].address_prefixes : range if can(cidrnetmask(range))][0]

  # Azure refuses a rule whose ranges overlap, so members and administrators have separate rules.
  allowed = concat([
    { name = "members-tcp", protocol = "Tcp", ports = local.cluster_tcp_ports, sources = var.addresses },
    { name = "members-udp", protocol = "Udp", ports = local.cluster_udp_ports, sources = var.addresses },
    { name = "admins-tcp", protocol = "Tcp", ports = local.cluster_tcp_ports, sources = var.admin_cidrs },
    { name = "admins-udp", protocol = "Udp", ports = local.cluster_udp_ports, sources = var.admin_cidrs },
    { name = "clients", protocol = "Tcp", ports = [local.redis_port], sources = var.client_cidrs },
    ], [
    for protocol, ports in local.jump_host_ports :
    { name = "jump-host-${protocol}", protocol = title(protocol), ports = ports, sources = azurerm_network_interface.jump[*].private_ip_address }
    if local.has_jump_host
  ])

  peering_from_peer = var.peer_network_id == null ? null : {
    name                      = var.name
    resource_group_name       = split("/", var.peer_network_id)[4]
    virtual_network_name      = split("/", var.peer_network_id)[8]
    remote_virtual_network_id = azurerm_virtual_network.cluster[0].id
    allow_gateway_transit     = var.peer_vpn
  }
}

data "azurerm_subnet" "existing" {
  count                = local.new_network ? 0 : 1
  resource_group_name  = split("/", var.subnet_id)[4]
  virtual_network_name = split("/", var.subnet_id)[8]
  name                 = split("/", var.subnet_id)[10]
}

resource "azurerm_virtual_network" "cluster" {
  count               = local.new_network ? 1 : 0
  name                = var.name
  resource_group_name = local.group
  location            = var.region
  address_space       = [local.subnet_cidr]
  tags                = var.tags
}

resource "azurerm_subnet" "vms" {
  count                           = local.new_network ? 1 : 0
  name                            = "vms"
  resource_group_name             = local.group
  virtual_network_name            = azurerm_virtual_network.cluster[0].name
  address_prefixes                = [local.subnet_cidr]
  default_outbound_access_enabled = false
  service_endpoints               = ["Microsoft.Storage"] # Backups bypass the NAT gateway.
}

resource "azurerm_virtual_network_peering" "to_peer" {
  count                     = var.peer_network_id == null ? 0 : 1
  name                      = "peer"
  resource_group_name       = local.group
  virtual_network_name      = azurerm_subnet.vms[0].virtual_network_name
  remote_virtual_network_id = var.peer_network_id
  use_remote_gateways       = var.peer_vpn
  allow_forwarded_traffic   = var.peer_vpn

  # The peer must offer its gateway first.
  depends_on = [azurerm_virtual_network_peering.from_peer, var.peering_from_peer]
}

# A provider manages only one subscription, and a module cannot ask for a second provider just in some cases. So the caller
# may create this half itself, from the output of the same name.
resource "azurerm_virtual_network_peering" "from_peer" {
  count                     = var.peer_network_id != null && var.peering_from_peer == null ? 1 : 0
  name                      = local.peering_from_peer.name
  resource_group_name       = local.peering_from_peer.resource_group_name
  virtual_network_name      = local.peering_from_peer.virtual_network_name
  remote_virtual_network_id = local.peering_from_peer.remote_virtual_network_id
  allow_gateway_transit     = local.peering_from_peer.allow_gateway_transit

  lifecycle {
    precondition {
      condition     = lower(split("/", var.peer_network_id)[2]) == lower(data.azurerm_client_config.current.subscription_id)
      error_message = "peer_network_id is in another subscription, which needs a provider of its own; see peering_from_peer in docs/operate/clouds/azure.md."
    }
  }
}

output "peering_from_peer" {
  description = "The arguments of the peering from peer_network_id to the new network."
  value       = local.peering_from_peer
}

# VMs behind an internal load balancer have no outbound access, but the CAS fetches collateral from AMD or Intel.
resource "azurerm_nat_gateway" "outbound" {
  count               = local.new_network ? 1 : 0
  name                = "${var.name}-outbound"
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags
}

resource "azurerm_public_ip" "outbound" {
  count               = local.new_network ? 1 : 0
  name                = "${var.name}-outbound"
  resource_group_name = local.group
  location            = var.region
  allocation_method   = "Static"
  sku                 = "Standard"
  tags                = var.tags
}

resource "azurerm_nat_gateway_public_ip_association" "outbound" {
  count                = local.new_network ? 1 : 0
  nat_gateway_id       = azurerm_nat_gateway.outbound[0].id
  public_ip_address_id = azurerm_public_ip.outbound[0].id
}

resource "azurerm_subnet_nat_gateway_association" "outbound" {
  count          = local.new_network ? 1 : 0
  nat_gateway_id = azurerm_nat_gateway.outbound[0].id
  subnet_id      = local.subnet_id
}

resource "azurerm_network_security_group" "vms" {
  name                = "${var.name}-vms"
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags

  dynamic "security_rule" {
    for_each = local.allowed
    content {
      name                       = security_rule.value.name
      priority                   = 100 + security_rule.key
      direction                  = "Inbound"
      access                     = "Allow"
      protocol                   = security_rule.value.protocol
      source_address_prefixes    = security_rule.value.sources
      source_port_range          = "*"
      destination_address_prefix = "*"
      destination_port_ranges    = security_rule.value.ports
    }
  }

  security_rule {
    name                       = "health-checks"
    priority                   = 200
    direction                  = "Inbound"
    access                     = "Allow"
    protocol                   = "Tcp"
    source_address_prefix      = "AzureLoadBalancer"
    source_port_range          = "*"
    destination_address_prefix = "*"
    destination_port_range     = local.health_port
  }

  # Azure's default rules admit the whole virtual network.
  security_rule {
    name                       = "others"
    priority                   = 4096
    direction                  = "Inbound"
    access                     = "Deny"
    protocol                   = "*"
    source_address_prefix      = "*"
    source_port_range          = "*"
    destination_address_prefix = "*"
    destination_port_range     = "*"
  }
}

resource "azurerm_network_interface" "vm" {
  count               = 3
  name                = local.vm_names[count.index]
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags

  ip_configuration {
    name                          = "primary"
    subnet_id                     = local.subnet_id
    private_ip_address_allocation = "Static"
    private_ip_address            = var.addresses[count.index]
  }
}

resource "azurerm_network_interface_security_group_association" "vm" {
  count                     = 3
  network_interface_id      = azurerm_network_interface.vm[count.index].id
  network_security_group_id = azurerm_network_security_group.vms.id
}

resource "azurerm_lb" "redis" {
  name                = var.name
  resource_group_name = local.group
  location            = var.region
  sku                 = "Standard"
  tags                = var.tags

  frontend_ip_configuration {
    name                          = "redis"
    subnet_id                     = local.subnet_id
    private_ip_address_allocation = "Static"
    private_ip_address            = var.load_balancer_address
    zones                         = local.zones
  }
}

resource "azurerm_lb_backend_address_pool" "vms" {
  name            = "vms"
  loadbalancer_id = azurerm_lb.redis.id
}

resource "azurerm_network_interface_backend_address_pool_association" "vm" {
  count                   = 3
  network_interface_id    = azurerm_network_interface.vm[count.index].id
  ip_configuration_name   = "primary"
  backend_address_pool_id = azurerm_lb_backend_address_pool.vms.id
}

resource "azurerm_lb_probe" "ready" {
  name                = "ready"
  loadbalancer_id     = azurerm_lb.redis.id
  protocol            = "Http"
  port                = local.health_port
  request_path        = "/ready"
  interval_in_seconds = 5 # Azure allows no less.
  probe_threshold     = 1
}

resource "azurerm_lb_rule" "redis" {
  name                           = "redis"
  loadbalancer_id                = azurerm_lb.redis.id
  frontend_ip_configuration_name = "redis"
  backend_address_pool_ids       = [azurerm_lb_backend_address_pool.vms.id]
  probe_id                       = azurerm_lb_probe.ready.id
  protocol                       = "Tcp"
  frontend_port                  = local.redis_port
  backend_port                   = local.redis_port

  # Without TCP keepalives, Azure would silently drop a client that waits four minutes in BLPOP or SUBSCRIBE.
  idle_timeout_in_minutes = 30
  tcp_reset_enabled       = true
}
