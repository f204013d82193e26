#!/bin/sh
# Publishes a test pattern, and reconnects as an encoder would.
#
#     demo.sh HOST:PORT/PATH SATURATION
password=$(cat /login/password)
while true; do
  # ffmpeg's errors can include the URL.
  ffmpeg -nostdin -v error -re -f lavfi -i "testsrc2=size=640x360:rate=25,hue=s=$2" \
    -c:v libx264 -preset ultrafast -tune zerolatency -g 25 -b:v 800k \
    -f rtsp -rtsp_transport tcp "rtsp://compose-demo:$password@$1" 2>&1 | sed "s/$password/PASSWORD/g"
  sleep 3
done
