# SPDX-License-Identifier: Apache-2.0
# The guest's image. Confidential VMs take one only from a gallery, which imports it from a page blob.
# A VM has its own copy, so it does not need the image from which it was created.

# The gallery reads the blob with this account's key. The account holds only the public image.
resource "azurerm_storage_account" "images" {
  name                            = "avocado${substr(sha256("${data.azurerm_client_config.current.subscription_id}/${var.name}"), 0, 17)}"
  resource_group_name             = local.group
  location                        = var.region
  account_tier                    = "Standard"
  account_replication_type        = "LRS"
  allow_nested_items_to_be_public = false
  tags                            = var.tags
}

resource "azurerm_storage_container" "images" {
  name               = "images"
  storage_account_id = azurerm_storage_account.images.id
}

resource "azurerm_storage_blob" "guest" {
  name                   = "${local.image_hash}.vhd"
  storage_account_name   = azurerm_storage_account.images.name
  storage_container_name = azurerm_storage_container.images.name
  type                   = "Page"
  source                 = var.image_file

  # The name follows the content, so a file that has only moved is not uploaded again.
  lifecycle {
    ignore_changes = [source]
  }
}

resource "azurerm_shared_image_gallery" "images" {
  name                = replace(var.name, "-", "_")
  resource_group_name = local.group
  location            = var.region
  tags                = var.tags
}

# The provider cannot create a VM from a specialized image. A generalized one must report that it has booted,
# which the guest does.
resource "azurerm_shared_image" "guest" {
  name                              = "guest"
  gallery_name                      = azurerm_shared_image_gallery.images.name
  resource_group_name               = local.group
  location                          = var.region
  os_type                           = "Linux"
  hyper_v_generation                = "V2"
  specialized                       = false
  confidential_vm_supported         = true
  disk_controller_type_nvme_enabled = true # In addition to SCSI; the VM's size decides.
  tags                              = var.tags

  identifier {
    publisher = "avocado"
    offer     = "avocado"
    sku       = "guest"
  }
}

resource "azurerm_shared_image_version" "guest" {
  name                = join(".", [for at in [0, 7, 14] : parseint(substr(local.image_hash, at, 7), 16)])
  gallery_name        = azurerm_shared_image_gallery.images.name
  image_name          = azurerm_shared_image.guest.name
  resource_group_name = local.group
  location            = var.region
  blob_uri            = azurerm_storage_blob.guest.url
  storage_account_id  = azurerm_storage_account.images.id
  tags                = merge(var.tags, { file = basename(var.image_file) })

  target_region {
    name                   = var.region
    regional_replica_count = 1
    storage_account_type   = "Standard_ZRS"
  }
}
