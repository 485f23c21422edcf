# SPDX-License-Identifier: Apache-2.0
# The storage of backups. It is a module with its own resource group, so that one 'tofu state rm' lets it
# outlive the cluster.

variable "name" { type = string }
variable "group" { type = string }
variable "region" { type = string }
variable "reader" { type = string }
variable "tags" { type = map(string) }

resource "azurerm_resource_group" "backups" {
  name     = var.group
  location = var.region
  tags     = var.tags
}

resource "azurerm_storage_account" "backups" {
  name                            = var.name
  resource_group_name             = azurerm_resource_group.backups.name
  location                        = var.region
  account_tier                    = "Standard"
  account_replication_type        = "ZRS"
  allow_nested_items_to_be_public = false
  shared_access_key_enabled       = false # The provider writes the keys into the state, so they must open nothing.
  tags                            = var.tags

  blob_properties {
    versioning_enabled = true
    delete_retention_policy {
      days = 7
    }
    container_delete_retention_policy {
      days = 7
    }
  }

  lifecycle {
    prevent_destroy = true
  }
}

resource "azurerm_storage_container" "backups" {
  name               = "backups"
  storage_account_id = azurerm_storage_account.backups.id
}

resource "azurerm_storage_management_policy" "backups" {
  storage_account_id = azurerm_storage_account.backups.id

  rule {
    name    = "expireDeletedBackups"
    enabled = true
    filters {
      blob_types = ["blockBlob"]
    }
    actions {
      version {
        delete_after_days_since_creation = 7
      }
    }
  }
}

# Even the owner of a subscription cannot read blobs without such a role.
resource "azurerm_role_assignment" "reader" {
  scope                = azurerm_storage_container.backups.id
  role_definition_name = "Storage Blob Data Reader"
  principal_id         = var.reader

  lifecycle {
    ignore_changes = [principal_id]
  }
}

output "container_id" {
  value = azurerm_storage_container.backups.id
}
