# SPDX-License-Identifier: Apache-2.0
# An Avocado cluster of three confidential VMs on Azure: docs/operate/clouds/azure.md

terraform {
  required_version = ">= 1.9"
  required_providers {
    azurerm = {
      source  = "hashicorp/azurerm"
      version = "~> 4.74"
    }
  }
}

locals {
  zones        = var.zones
  machine_type = coalesce(var.machine_type, var.tee == "snp" ? "Standard_DC4as_v6" : "Standard_DC4es_v6")
  group        = azurerm_resource_group.cluster.name

  cloud_settings = {
    bucket-endpoint = local.has_bucket ? "https://${var.backup_bucket}.blob.core.windows.net" : null

    # An Azure policy may give a VM further identities.
    identity = azurerm_user_assigned_identity.vms.client_id
  }

  # Azure demands a login for each VM. The private half of this key was discarded.
  unused_ssh_key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIBANlIjxOClyq+nKg1QTUIpYQWIuW9urd03aEeQ+jUBh"
}

data "azurerm_client_config" "current" {}

data "azurerm_location" "region" {
  location = var.region

  lifecycle {
    postcondition {
      condition     = length(setsubtract(var.zones, self.zone_mappings[*].logical_zone)) == 0
      error_message = "${var.region} does not have the zones ${join(", ", var.zones)}; 'az vm list-skus --zone --size ${local.machine_type}' lists regions and zones."
    }
  }
}

resource "azurerm_resource_group" "cluster" {
  name     = var.name
  location = var.region
  tags     = var.tags
}

resource "azurerm_user_assigned_identity" "vms" {
  name                = "${var.name}-vms"
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags
}

resource "azurerm_linux_virtual_machine" "vm" {
  count                 = 3
  name                  = local.vm_names[count.index]
  resource_group_name   = local.group
  location              = var.region
  zone                  = local.zones[count.index]
  size                  = local.machine_type
  source_image_id       = azurerm_shared_image_version.guest.id
  network_interface_ids = [azurerm_network_interface.vm[count.index].id]
  user_data             = base64encode(local.user_data)
  tags                  = var.tags

  # The PCRs identify the image without Secure Boot.
  vtpm_enabled               = true
  secure_boot_enabled        = false
  provision_vm_agent         = false
  allow_extension_operations = false

  # The guest has no SSH server, and never reads this key.
  admin_username = "unused"
  admin_ssh_key {
    username   = "unused"
    public_key = local.unused_ssh_key
  }

  os_disk {
    caching                  = "ReadOnly"
    storage_account_type     = "StandardSSD_LRS"
    security_encryption_type = "VMGuestStateOnly" # This makes the VM confidential.
  }

  identity {
    type         = "UserAssigned"
    identity_ids = [azurerm_user_assigned_identity.vms.id]
  }

  boot_diagnostics {}

  # A change would stop all three VMs at once. A VM takes the new values when it is replaced with -replace.
  lifecycle {
    ignore_changes = [additional_capabilities, admin_ssh_key, identity, os_disk, size, source_image_id, user_data]
  }

  depends_on = [
    azurerm_network_interface_security_group_association.vm,
    azurerm_nat_gateway_public_ip_association.outbound,
    azurerm_subnet_nat_gateway_association.outbound,
  ]
}

resource "azurerm_managed_disk" "data" {
  count                 = 3
  name                  = "${local.vm_names[count.index]}-data"
  resource_group_name   = local.group
  location              = var.region
  zone                  = local.zones[count.index]
  storage_account_type  = "Premium_LRS"
  create_option         = "Empty"
  disk_size_gb          = var.disk_gb
  network_access_policy = "DenyAll"
  tags                  = var.tags
}

resource "azurerm_virtual_machine_data_disk_attachment" "data" {
  count              = 3
  virtual_machine_id = azurerm_linux_virtual_machine.vm[count.index].id
  managed_disk_id    = azurerm_managed_disk.data[count.index].id
  lun                = 0
  caching            = "None" # The host's cache would be lost with the host.
}

module "bucket" {
  source = "./bucket"
  count  = local.has_bucket ? 1 : 0
  name   = var.backup_bucket
  group  = "${var.name}-backups"
  region = var.region
  reader = data.azurerm_client_config.current.object_id
  tags   = var.tags
}

resource "azurerm_role_assignment" "backups" {
  count                = local.has_bucket ? 1 : 0
  scope                = module.bucket[0].container_id
  role_definition_name = "Storage Blob Data Contributor"
  principal_id         = azurerm_user_assigned_identity.vms.principal_id
  principal_type       = "ServicePrincipal" # Otherwise Azure looks the identity up, and may not know it yet.
}

output "backup_url" {
  description = "The location of backups, for the policy and for 'avocado restore'."
  value       = local.has_bucket ? "s3://backups/avocado" : null
}
