resource "aws_vpc" "weft" {
  cidr_block = local.network
  tags       = { Name = "weft" }
}

resource "aws_internet_gateway" "weft" {
  vpc_id = aws_vpc.weft.id
}

resource "aws_route" "internet" {
  route_table_id         = aws_vpc.weft.main_route_table_id
  destination_cidr_block = "0.0.0.0/0"
  gateway_id             = aws_internet_gateway.weft.id
}

resource "aws_subnet" "node" {
  for_each          = local.nodes
  vpc_id            = aws_vpc.weft.id
  availability_zone = each.value.zone
  cidr_block        = each.value.subnet
}

resource "aws_eip" "node" {
  for_each   = local.nodes
  domain     = "vpc"
  depends_on = [aws_internet_gateway.weft]
}

resource "aws_eip_association" "node" {
  for_each      = local.nodes
  allocation_id = aws_eip.node[each.key].id
  instance_id   = aws_instance.node[each.key].id
}

locals {
  members = [for node in local.nodes : "${node.address}/32"]
  ingress = {
    ssh          = { protocol = "tcp", port = 22, from = var.admin_networks }
    rtsp         = { protocol = "tcp", port = 8554, from = var.client_networks }
    rtp          = { protocol = "udp", port = 8000, from = var.client_networks }
    rtcp         = { protocol = "udp", port = 8001, from = var.client_networks }
    rtmp         = { protocol = "tcp", port = 1935, from = var.client_networks }
    hls          = { protocol = "tcp", port = 8888, from = var.client_networks }
    webrtc       = { protocol = "tcp", port = 8889, from = var.client_networks }
    webrtc-media = { protocol = "udp", port = 8189, from = var.client_networks }
    srt          = { protocol = "udp", port = 8890, from = var.client_networks }
    metrics      = { protocol = "tcp", port = 9998, from = [local.network] }
    lifeline     = { protocol = "tcp", port = 8700, from = local.members }
    control      = { protocol = "udp", port = 8700, from = local.members }
    relay        = { protocol = "udp", port = 8701, from = local.members }
  }
}

resource "aws_security_group" "node" {
  name_prefix = "weft-"
  vpc_id      = aws_vpc.weft.id

  dynamic "ingress" {
    for_each = local.ingress
    content {
      description = ingress.key
      protocol    = ingress.value.protocol
      from_port   = ingress.value.port
      to_port     = ingress.value.port
      cidr_blocks = ingress.value.from
    }
  }

  # Cameras, webhooks and WebRTC clients can be anywhere.
  egress {
    protocol    = "-1"
    from_port   = 0
    to_port     = 0
    cidr_blocks = ["0.0.0.0/0"]
  }
}
