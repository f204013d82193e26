variable "region" {
  description = "An AWS region with at least three availability zones."
  type        = string
}

variable "ssh_public_key" {
  description = "The key of the user `admin`."
  type        = string
}

variable "admin_networks" {
  description = "IPv4 networks that may use SSH."
  type        = list(string)
}

variable "client_networks" {
  description = "IPv4 networks that reach the media ports. Until you add users, anyone in them may publish and read."
  type        = list(string)
}

variable "instance_type" {
  description = "An x86-64 type. Avoid burstable ones: a throttled node misses heartbeats."
  type        = string
  default     = "c6i.large"
}

variable "recordings_gib" {
  description = "The size of each node's disk for recordings, in GiB. With 0, recordings share the root disk."
  type        = number
  default     = 0
}
