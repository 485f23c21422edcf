# SPDX-License-Identifier: Apache-2.0
# What the modules of all clouds share; each has a link to this file. A module defines the locals zones,
# cloud_settings, subnet_id and existing_subnet_cidr. docs/operate/clouds/modules.md

variable "name" {
  description = "The prefix of the names of all resources."
  type        = string
  default     = "avocado"
  nullable    = false

  validation {
    condition     = can(regex("^[a-z][a-z0-9-]{1,22}[a-z0-9]$", var.name))
    error_message = "name must have 3 to 24 lower-case letters, digits or inner hyphens, and begin with a letter."
  }
}

variable "owner" {
  description = "The fingerprint of the owner's public key. It is no secret."
  type        = string

  validation {
    condition     = can(regex("^[0-9a-f]{64}$", var.owner))
    error_message = "owner must be the 64 hex digits that 'avocado owner settings' prints."
  }
}

variable "addresses" {
  description = "The private addresses of the three VMs, as in the cluster's policy."
  type        = list(string)

  validation {
    condition     = length(var.addresses) == 3 && length(distinct(var.addresses)) == 3 && alltrue([for a in var.addresses : can(cidrnetmask("${a}/32"))])
    error_message = "addresses must be three different IPv4 addresses, such as 10.0.0.11."
  }
}

variable "load_balancer_address" {
  description = "The private address at which Redis clients reach the cluster."
  type        = string

  validation {
    condition     = can(cidrnetmask("${var.load_balancer_address}/32")) && !contains(var.addresses, var.load_balancer_address)
    error_message = "load_balancer_address must be an IPv4 address that none of the VMs has."
  }
}

variable "disk_gb" {
  description = "The size of each data disk in GiB. It can grow, but not shrink."
  type        = number
  default     = 64
  nullable    = false

  # To grow disks beyond this limit, Azure's provider would stop all three VMs at once.
  validation {
    condition     = var.disk_gb >= 16 && var.disk_gb <= 4095 && floor(var.disk_gb) == var.disk_gb
    error_message = "disk_gb must be a whole number from 16 to 4095."
  }
}

variable "subnet_cidr" {
  description = "The range of the new subnet. The default is the /24 of the first address."
  type        = string
  default     = null

  validation {
    condition     = var.subnet_cidr == null || (can(cidrnetmask(var.subnet_cidr)) && can(cidrhost(var.subnet_cidr, 15)))
    error_message = "subnet_cidr must be an IPv4 range of at least 16 addresses, such as 10.0.0.0/24."
  }
  validation {
    condition     = var.subnet_cidr == null || var.subnet_id == null
    error_message = "subnet_cidr is for a new network, and subnet_id names an existing one; leave one of them out."
  }
}

variable "peer_network_id" {
  description = "The id of a network of yours, with which the new network is peered."
  type        = string
  default     = null

  validation {
    condition     = var.peer_network_id == null || var.subnet_id == null
    error_message = "peer_network_id is for a new network, and subnet_id names an existing one; leave one of them out."
  }
  validation {
    condition     = var.peer_network_id == null || can(regex("(^/subscriptions/.+/virtualNetworks|projects/.+/global/networks)/[^/]+$", var.peer_network_id))
    error_message = "peer_network_id must be the whole id of a network, not its name."
  }
}

variable "peer_vpn" {
  description = "Whether the peering passes on the routes of a VPN that ends in the peered network."
  type        = bool
  default     = false
  nullable    = false

  validation {
    condition     = !var.peer_vpn || var.peer_network_id != null
    error_message = "peer_vpn needs peer_network_id, the network in which the VPN ends."
  }
}

variable "client_cidrs" {
  description = "The ranges from which Redis clients may connect."
  type        = list(string)
  default     = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]
  nullable    = false

  validation {
    condition     = length(var.client_cidrs) > 0 && alltrue([for range in var.client_cidrs : can(cidrnetmask(range))])
    error_message = "client_cidrs must list at least one IPv4 range, such as 10.1.0.0/16."
  }
}

variable "admin_cidrs" {
  description = "The ranges from which the owner, the exporter and native clients may connect."
  type        = list(string)
  default     = ["10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16"]
  nullable    = false

  validation {
    condition     = length(var.admin_cidrs) > 0 && alltrue([for range in var.admin_cidrs : can(cidrnetmask(range))])
    error_message = "admin_cidrs must list at least one IPv4 range, such as 10.1.0.5/32, or nobody can bootstrap the cluster."
  }
}

variable "extra_settings" {
  description = "Further settings of the guests. The cloud can read them."
  type        = map(string)
  default     = {}
  nullable    = false

  validation {
    condition     = alltrue([for name, value in var.extra_settings : can(regex("^[a-z][a-z0-9_.-]{0,39}$", name)) && can(regex("^[ -~]*$", value))])
    error_message = "Each of extra_settings must have the name of a guest's setting, and one line of ASCII as its value."
  }
  validation {
    condition     = length(setintersection(keys(var.extra_settings), ["role", "cas", "owner", "disk", "balancer", "address"])) == 0
    error_message = "extra_settings cannot have role, cas, owner, disk, balancer or address, which follow from other variables."
  }
}

variable "tags" {
  description = "Tags or labels of the resources."
  type        = map(string)
  default     = {}
  nullable    = false
}

locals {
  vm_names    = [for number in [1, 2, 3] : "${var.name}-${number}"]
  image_hash  = filesha256(var.image_file)
  new_network = var.subnet_id == null
  has_bucket  = var.backup_bucket != null

  redis_port        = 6379
  health_port       = 7080
  cluster_tcp_ports = ["6379", "7000", "7080", "7101"]
  cluster_udp_ports = ["7101-7164"] # Images before release 0.8 need one for each worker.

  subnet_cidr = cidrsubnet(coalesce(local.existing_subnet_cidr, var.subnet_cidr, "${var.addresses[0]}/24"), 0, 0)
  unusable_addresses = [
    for address in concat(var.addresses, [var.load_balancer_address]) : address
    if cidrsubnet("${address}/${split("/", local.subnet_cidr)[1]}", 0, 0) != local.subnet_cidr ||
    contains([for reserved in [0, 1, 2, 3, -2, -1] : cidrhost(local.subnet_cidr, reserved)], address)
  ]

  settings = merge(local.cloud_settings, var.extra_settings, {
    cas   = join(",", formatlist("%s:7000", var.addresses))
    owner = var.owner
    disk  = "auto"
  })
  user_data = join("", ["role=host\n"], [for name, value in local.settings : "${name}=${value}\n" if value != null])

  layout = {
    name        = var.name
    region      = var.region
    zones       = join(",", local.zones)
    addresses   = join(",", var.addresses)
    subnet_id   = local.new_network ? "unset" : var.subnet_id
    subnet_cidr = local.new_network ? local.subnet_cidr : "unset"

    load_balancer_address = var.load_balancer_address
  }
}

# Remembers the first values of the variables whose change would destroy the disks or disconnect all VMs.
resource "terraform_data" "layout" {
  input = merge(local.layout, { disk_gb = var.disk_gb })

  lifecycle {
    ignore_changes = [input]

    precondition {
      condition     = length(local.unusable_addresses) == 0
      error_message = "Cannot use ${join(", ", local.unusable_addresses)}: choose addresses in the subnet ${local.subnet_cidr}, other than its first four and last two, or choose another subnet."
    }
    postcondition {
      condition = alltrue([for name, value in local.layout : self.input[name] == value])
      error_message = format(
        "This change would destroy or disconnect the cluster. Set %s. If no VM has data yet, add -replace=module.avocado.terraform_data.layout instead.",
        join(", and ", [for name, value in local.layout : "${name} back to ${self.input[name]}" if self.input[name] != value])
      )
    }
    postcondition {
      condition     = var.disk_gb >= self.input.disk_gb
      error_message = "A data disk cannot shrink; set disk_gb back to its former value."
    }
  }
}

output "user_data" {
  description = "The settings that a VM gets when it is created or replaced."
  value       = local.user_data
}

output "load_balancer_address" {
  description = "Where Redis clients connect."
  value       = var.load_balancer_address
}

output "subnet_id" {
  description = "The subnet of the VMs."
  value       = local.subnet_id
}
