# An optional disk for each node's recordings. As separate resources, the disks can be added to running machines and outlive them.

resource "aws_ebs_volume" "recordings" {
  for_each          = { for name, node in local.nodes : name => node if var.recordings_gib > 0 }
  availability_zone = each.value.zone
  size              = var.recordings_gib
  type              = "gp3"
  encrypted         = true
  # Setting the size back to 0 by mistake must not lose the recordings.
  final_snapshot = true
  tags           = { Name = "weft-${each.key}-recordings" }
}

resource "aws_volume_attachment" "recordings" {
  for_each    = aws_ebs_volume.recordings
  device_name = "/dev/sdf"
  instance_id = aws_instance.node[each.key].id
  volume_id   = each.value.id
}

output "recording_disks" {
  description = "The device of each node's disk for recordings."
  value = { for name, attachment in aws_volume_attachment.recordings :
    name => "/dev/disk/by-id/nvme-Amazon_Elastic_Block_Store_${replace(attachment.volume_id, "-", "")}"
  }
}
