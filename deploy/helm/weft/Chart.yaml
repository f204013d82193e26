apiVersion: v2
name: weft
description: A cluster of Weft live-media servers
type: application
version: 0.6.0
appVersion: 0.6.0
kubeVersion: ">=1.27.0-0"
