# Gives the nodes the host's Intel or AMD GPU. It needs the image with ffmpeg; see docs/watch/transcoding.md.

x-gpu: &gpu
  devices: ["/dev/dri:/dev/dri"]
  group_add: ["${RENDER_GROUP:?set it to the output of stat -c %g /dev/dri/renderD128}"]

services:
  a: *gpu
  b: *gpu
  c: *gpu
  d: *gpu
