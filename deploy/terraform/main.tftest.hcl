# For `tofu test`. It creates nothing and needs no account.

mock_provider "aws" {
  mock_data "aws_availability_zones" {
    defaults = { names = ["eu-west-1a", "eu-west-1b", "eu-west-1c"] }
  }
  mock_resource "aws_eip" {
    defaults = { public_ip = "203.0.113.7" }
  }
}

variables {
  region          = "eu-west-1"
  ssh_public_key  = "ssh-ed25519 AAAA"
  admin_networks  = ["192.0.2.0/24"]
  client_networks = ["0.0.0.0/0"]
}

run "three_machines" {
  assert {
    condition     = length(toset([for subnet in aws_subnet.node : subnet.availability_zone])) == 3
    error_message = "Two nodes share a zone."
  }
  assert {
    condition = toset([8554, 8000, 8001, 1935, 8888, 8889, 8189, 8890]) == toset([
      for rule in aws_security_group.node.ingress : rule.from_port if contains(rule.cidr_blocks, "0.0.0.0/0")
    ])
    error_message = "Clients must reach the media ports and no others."
  }
}

run "disks_for_recordings" {
  command = plan
  variables {
    recordings_gib = 500
  }
  assert {
    condition = alltrue([
      for name, subnet in aws_subnet.node : aws_ebs_volume.recordings[name].availability_zone == subnet.availability_zone
    ])
    error_message = "Each node needs a disk in its own zone."
  }
}
