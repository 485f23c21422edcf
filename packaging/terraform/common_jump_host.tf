# SPDX-License-Identifier: Apache-2.0
# The optional jump host, through which the owner reaches the VMs by SSH. It is an ordinary VM without an identity, and is
# not trusted: it only forwards encrypted traffic. Each module has links to this file and to udp_relay.py, and defines
# the local jump_host_address.

variable "jump_host_user_key" {
  description = "The public SSH key that may use the jump host. The default is no jump host."
  type        = string
  default     = null

  validation {
    condition     = var.jump_host_user_key == null || can(regex("^(ssh|ecdsa|sk)-[a-z0-9@.-]+ AAAA[A-Za-z0-9+/=]+( .*)?\\s*$", var.jump_host_user_key))
    error_message = "jump_host_user_key must be one public SSH key, such as the text of ~/.ssh/id_ed25519.pub."
  }
}

variable "jump_host_key_file" {
  description = "The jump host's own Ed25519 key, with its public half in the same name plus .pub."
  type        = string
  default     = "jump_host_key"
  nullable    = false

  validation {
    condition     = var.jump_host_user_key == null || (fileexists(var.jump_host_key_file) && fileexists("${var.jump_host_key_file}.pub"))
    error_message = "The jump host needs a key of its own. Create it in this folder: ssh-keygen -t ed25519 -N '' -f ${var.jump_host_key_file}"
  }
}

variable "jump_host_cidrs" {
  description = "The ranges from which SSH clients may connect to the jump host."
  type        = list(string)
  default     = ["0.0.0.0/0"]
  nullable    = false

  validation {
    condition     = length(var.jump_host_cidrs) > 0 && alltrue([for range in var.jump_host_cidrs : can(cidrnetmask(range))])
    error_message = "jump_host_cidrs must list at least one IPv4 range, such as 203.0.113.7/32."
  }
}

variable "jump_host_machine_type" {
  description = "The size of the jump host, with an x86 processor. The default is Standard_B2ats_v2 on Azure, and e2-micro on Google."
  type        = string
  default     = null
}

locals {
  has_jump_host  = var.jump_host_user_key != null
  jump_host_name = "${var.name}-jump"
  jump_host_user = "nobody"

  # Redis, the CAS and a node's ports. The firewall, sshd and the relay for UDP admit nothing else.
  jump_host_ports = { tcp = ["6379", "7000", "7101"], udp = local.cluster_udp_ports }
  udp_relay       = "127.0.0.1:7100"
  jump_host_targets = concat(
    [for pair in setproduct(var.addresses, local.jump_host_ports.tcp) : join(":", pair)],
    ["${var.load_balancer_address}:${local.redis_port}", local.udp_relay],
  )

  # MaxSessions 0 forbids shells and commands, but not forwarding.
  sshd_config = <<-END
    HostKey /etc/ssh/jump_host_key
    AuthorizedKeysFile /etc/ssh/jump_user_key
    AllowUsers ${local.jump_host_user}
    AuthenticationMethods publickey
    UsePAM no
    LoginGraceTime 60
    ClientAliveInterval 30
    MaxSessions 0
    AllowAgentForwarding no
    AllowStreamLocalForwarding no
    AllowTcpForwarding local
    PermitOpen ${join(" ", local.jump_host_targets)}
  END

  # SSH carries only streams, but the commands that read or write keys speak UDP.
  udp_relay_unit = <<-END
    [Service]
    ExecStart=/usr/bin/python3 -I /etc/ssh/udp_relay.py ${local.udp_relay} ${one(local.jump_host_ports.udp)} ${join(" ", var.addresses)}
    DynamicUser=yes
    Restart=always
    RestartSec=1

    [Install]
    WantedBy=multi-user.target
  END

  # For cloud-init. The firewall keeps the host from Ubuntu's servers, so it gets updates only by a replacement.
  jump_host_user_data = !local.has_jump_host ? null : sensitive("#cloud-config\n${jsonencode({
    write_files = [
      { path = "/etc/ssh/jump_host_key", permissions = "0600", content = file(var.jump_host_key_file) },
      { path = "/etc/ssh/jump_user_key", permissions = "0644", content = "${trimspace(var.jump_host_user_key)}\n" },
      { path = "/etc/ssh/sshd_config", permissions = "0644", content = local.sshd_config },
      { path = "/etc/ssh/udp_relay.py", permissions = "0644", content = file("${path.module}/udp_relay.py") },
      { path = "/etc/systemd/system/avocado-udp-relay.service", permissions = "0644", content = local.udp_relay_unit },
    ]
    runcmd = [
      ["systemctl", "enable", "--now", "--no-block", "avocado-udp-relay.service"],
      ["systemctl", "try-restart", "ssh.service"],
    ]
  })}\n")
}

output "jump_host" {
  description = "What the command avocado needs to use the jump host."
  value = !local.has_jump_host ? null : {
    address  = local.jump_host_address
    user     = local.jump_host_user
    host_key = join(" ", slice(split(" ", trimspace(file("${var.jump_host_key_file}.pub"))), 0, 2))
    targets  = local.jump_host_targets
  }
}
