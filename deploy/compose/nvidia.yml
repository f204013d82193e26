# Gives the nodes the host's NVIDIA GPUs. It needs the image with ffmpeg; see docs/watch/transcoding.md.

x-gpu: &gpu
  deploy:
    resources:
      reservations:
        devices: [{driver: nvidia, count: all, capabilities: [gpu, compute, video, utility]}]

services:
  a: *gpu
  b: *gpu
  c: *gpu
  d: *gpu
