# SPDX-License-Identifier: Apache-2.0
# The optional jump host. common_jump_host.tf has its variables and its configuration.

locals {
  jump_host_address = one(azurerm_public_ip.jump[*].ip_address)

  # Azure's default rules admit the whole virtual network, and all outbound traffic. A rule without ports denies.
  jump_host_rules = [
    { name = "ssh", direction = "Inbound", protocol = "Tcp", sources = var.jump_host_cidrs, destinations = null, ports = ["22"] },
    { name = "vms-tcp", direction = "Outbound", protocol = "Tcp", sources = null, destinations = var.addresses, ports = local.jump_host_ports.tcp },
    { name = "vms-udp", direction = "Outbound", protocol = "Udp", sources = null, destinations = var.addresses, ports = local.jump_host_ports.udp },
    { name = "balancer", direction = "Outbound", protocol = "Tcp", sources = null, destinations = [var.load_balancer_address], ports = [local.redis_port] },
    { name = "others-in", direction = "Inbound", protocol = "*", sources = null, destinations = null, ports = null },
    { name = "others-out", direction = "Outbound", protocol = "*", sources = null, destinations = null, ports = null },
  ]
}

resource "azurerm_public_ip" "jump" {
  count               = local.has_jump_host ? 1 : 0
  name                = local.jump_host_name
  resource_group_name = local.group
  location            = var.region
  allocation_method   = "Static"
  sku                 = "Standard"
  tags                = var.tags
}

resource "azurerm_network_security_group" "jump" {
  count               = local.has_jump_host ? 1 : 0
  name                = local.jump_host_name
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags

  dynamic "security_rule" {
    for_each = local.jump_host_rules
    iterator = rule
    content {
      name                         = rule.value.name
      priority                     = 100 + rule.key
      direction                    = rule.value.direction
      access                       = rule.value.ports == null ? "Deny" : "Allow"
      protocol                     = rule.value.protocol
      source_address_prefix        = rule.value.sources == null ? "*" : null
      source_address_prefixes      = rule.value.sources
      source_port_range            = "*"
      destination_address_prefix   = rule.value.destinations == null ? "*" : null
      destination_address_prefixes = rule.value.destinations
      destination_port_range       = rule.value.ports == null ? "*" : null
      destination_port_ranges      = rule.value.ports
    }
  }
}

resource "azurerm_network_interface" "jump" {
  count               = local.has_jump_host ? 1 : 0
  name                = local.jump_host_name
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags

  ip_configuration {
    name                          = "primary"
    subnet_id                     = local.subnet_id
    private_ip_address_allocation = "Dynamic"
    public_ip_address_id          = azurerm_public_ip.jump[0].id
  }

  # Otherwise it could get one of the cluster's addresses.
  depends_on = [azurerm_network_interface.vm, azurerm_lb.redis]
}

resource "azurerm_network_interface_security_group_association" "jump" {
  count                     = local.has_jump_host ? 1 : 0
  network_interface_id      = azurerm_network_interface.jump[0].id
  network_security_group_id = azurerm_network_security_group.jump[0].id
}

resource "azurerm_linux_virtual_machine" "jump" {
  count                 = local.has_jump_host ? 1 : 0
  name                  = local.jump_host_name
  resource_group_name   = local.group
  location              = var.region
  size                  = coalesce(var.jump_host_machine_type, "Standard_B2ats_v2")
  network_interface_ids = [azurerm_network_interface.jump[0].id]
  custom_data           = base64encode(local.jump_host_user_data)
  tags                  = var.tags

  # sshd does not admit this user.
  admin_username = "unused"
  admin_ssh_key {
    username   = "unused"
    public_key = local.unused_ssh_key
  }

  source_image_reference {
    publisher = "Canonical"
    offer     = "ubuntu-24_04-lts"
    sku       = "server"
    version   = "latest"
  }

  os_disk {
    caching              = "ReadWrite"
    storage_account_type = "Standard_LRS"
  }

  boot_diagnostics {}

  lifecycle {
    ignore_changes = [additional_capabilities]
  }

  depends_on = [azurerm_network_interface_security_group_association.jump]
}
