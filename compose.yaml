# A cluster on one machine: `docker compose up`. See docs/cluster/compose.md.
name: weft

include:
  - path:
      - deploy/compose/docker-compose.yml
      - deploy/compose/balancer.yml
      - deploy/compose/demo.yml
      - deploy/compose/site.yml
      # Remove a `#` to add a part.
#      - deploy/compose/monitoring.yml
#      - deploy/compose/recordings.yml
#      - deploy/compose/edge.yml
#      - deploy/compose/gpu.yml
#      - deploy/compose/nvidia.yml
