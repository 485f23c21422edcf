# SPDX-License-Identifier: Apache-2.0
# The variables that are particular to Google Cloud. common.tf has the others.

variable "image_file" {
  description = "The path of a release's avocado-VERSION-guest-google.tar.gz."
  type        = string

  validation {
    condition     = endswith(var.image_file, ".tar.gz") && fileexists(var.image_file)
    error_message = "image_file must be the path of an existing avocado-VERSION-guest-google.tar.gz; download it from the release."
  }
}

variable "secure_boot_certificate_file" {
  description = "The path of a release's avocado-VERSION-guest-secure-boot.der."
  type        = string

  validation {
    condition     = fileexists(var.secure_boot_certificate_file)
    error_message = "secure_boot_certificate_file must be the path of an existing avocado-VERSION-guest-secure-boot.der; download it from the release."
  }
}

variable "region" {
  description = "A region that offers TDX in three zones."
  type        = string

  validation {
    condition     = can(regex("^[a-z]+-[a-z]+[0-9]+$", var.region))
    error_message = "region must be a region of Google Cloud, such as us-central1."
  }
}

variable "zones" {
  description = "The zone of each VM. The default is the region's zones a, b and c."
  type        = list(string)
  default     = null

  validation {
    condition     = var.zones == null || try(length(var.zones) == 3 && length(distinct([for zone in var.zones : regex("^${var.region}-[a-z]$", zone)])) == 3, false)
    error_message = "zones must be three different zones of the region, such as ${var.region}-a, so that the cluster survives the loss of one."
  }
}

variable "machine_type" {
  description = "The machine type of the VMs. The default has 4 processors and 16 GiB."
  type        = string
  default     = "c3-standard-4"
  nullable    = false

  validation {
    condition     = can(regex("^c3-standard-(4|8|22|44|88|176)$", var.machine_type))
    error_message = "machine_type must have TDX and no local disk: c3-standard-4, -8, -22, -44, -88 or -176."
  }
}

variable "subnet_id" {
  description = "The id of an existing subnet with outbound access. The default is a new network."
  type        = string
  default     = null

  validation {
    condition     = var.subnet_id == null || can(regex("^projects/[^/]+/regions/${var.region}/subnetworks/[^/]+$", var.subnet_id))
    error_message = "subnet_id must have the form projects/PROJECT/regions/${var.region}/subnetworks/NAME."
  }
}

variable "backup_bucket" {
  description = "The globally unique name of a new bucket for backups. The default is none."
  type        = string
  default     = null

  validation {
    condition     = var.backup_bucket == null || can(regex("^[a-z0-9][a-z0-9-]{1,61}[a-z0-9]$", var.backup_bucket))
    error_message = "backup_bucket must have 3 to 63 lower-case letters, digits or inner hyphens."
  }
}

variable "deletion_protection" {
  description = "Whether an apply refuses to delete a data disk of a complete cluster. Apply false before you destroy the cluster."
  type        = bool
  default     = true
  nullable    = false
}
