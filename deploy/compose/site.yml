# An edge (`--profile edge`) that needs no address of the host. The core nodes cannot reach its network `shop`, where the
# site's cameras belong, and the edge dials them over their own network.

services:
  edge:
    extends: {file: edge.yml, service: edge}
    networks: [default, shop]
    depends_on:
      require-login: {condition: service_completed_successfully}

networks:
  shop:

volumes:
  state-edge:
