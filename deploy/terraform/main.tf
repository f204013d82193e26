# Three machines in three availability zones. The cluster's secret is in neither the state nor the user data: see README.md.

terraform {
  required_version = ">= 1.8"
  required_providers {
    aws = {
      source  = "hashicorp/aws"
      version = "~> 6.0"
    }
  }
}

provider "aws" {
  region = var.region
}

locals {
  network = "10.87.0.0/16"
  # Fixed addresses let each node know its peers before they exist.
  nodes = { for index, name in ["a", "b", "c"] : name => {
    zone    = data.aws_availability_zones.all.names[index]
    subnet  = cidrsubnet(local.network, 8, index)
    address = cidrhost(cidrsubnet(local.network, 8, index), 10)
  } }
}

data "aws_availability_zones" "all" {
  filter {
    name   = "zone-type"
    values = ["availability-zone"]
  }
}

data "aws_ami" "debian" {
  most_recent = true
  owners      = ["136693071363"] # Debian
  filter {
    name   = "name"
    values = ["debian-13-amd64-*"]
  }
}

resource "aws_key_pair" "admin" {
  key_name_prefix = "weft-"
  public_key      = var.ssh_public_key
}

resource "aws_instance" "node" {
  for_each               = local.nodes
  ami                    = data.aws_ami.debian.id
  instance_type          = var.instance_type
  key_name               = aws_key_pair.admin.key_name
  subnet_id              = aws_subnet.node[each.key].id
  private_ip             = each.value.address
  vpc_security_group_ids = [aws_security_group.node.id]
  tags                   = { Name = "weft-${each.key}" }

  user_data = templatefile("${path.module}/cloud-init.yml.tftpl", {
    name               = each.key
    node               = each.value
    peers              = [for node in local.nodes : "${node.address}:8700"]
    public_host        = aws_eip.node[each.key].public_ip
    network            = local.network
    anonymous_networks = var.anonymous_networks
    unit               = file("${path.module}/../weft.service")
  })

  root_block_device {
    volume_type = "gp3"
    encrypted   = true
  }

  metadata_options {
    http_tokens = "required"
  }

  # Changing these would stop all three machines at once.
  lifecycle {
    ignore_changes = [ami, instance_type, key_name, user_data]
  }
}

output "hosts" {
  description = "The public address of each node."
  value       = { for name, address in aws_eip.node : name => address.public_ip }
}
