#!/bin/sh
# A test pattern whose frames are numbered. Two grey squares in its corner are the digits, to the base 25.
#
#     camera.sh send URL      publishes it
#     camera.sh count URL     reads 20 seconds of it, and counts the frames
set -eu

send() {
  digits="color=size=32x16:rate=25,geq=lum='20+8*mod(floor(N/if(lt(X,16),25,1)),25)':cb=128:cr=128:a=255"
  exec ffmpeg -nostdin -v error -re -f lavfi -i "testsrc2=size=640x360:rate=25[pattern];${digits}[digits];[pattern][digits]overlay" \
    -c:v libx264 -preset ultrafast -tune zerolatency -g 50 -crf 18 -f rtsp -rtsp_transport tcp "$1"
}

count() {
  ffmpeg -nostdin -v error -rtsp_transport tcp -i "$1" -fps_mode passthrough -frames:v 500 \
    -vf 'crop=16:8:8:4,extractplanes=y,scale=2:1:flags=area' -f rawvideo - |
    od -An -v -tu1 -w2 |
    awk '{
      number = 25 * int(($1 - 16) / 8) + int(($2 - 16) / 8)
      step = NR == 1 ? 1 : (number - newest + 625) % 625
      if (step == 0 || step > 500) { repeated += 1 } else { lost += step - 1; newest = number }
    } END { printf "%d frames, %d lost, %d repeated\n", NR, lost, repeated }'
}

"$@"
