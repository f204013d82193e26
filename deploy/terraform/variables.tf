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
  description = "IPv4 networks that reach the media ports."
  type        = list(string)
}

variable "anonymous_networks" {
  description = "Networks that may publish and read without a login. The cluster reads them once, when it forms."
  type        = list(string)
  default     = []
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
