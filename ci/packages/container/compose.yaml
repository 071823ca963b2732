# A cluster of a coordinator and two leaves, in the folder of the unpacked archive:
#
#   STOA_SECRET=$(openssl rand -hex 16) STOA_PASSWORD=... docker compose -f container/compose.yaml up
#
# The secret is that of the nodes, and stays the same. Clients are the user root, with the password.
name: stoa
x-node: &node
  image: stoa
  build:
    context: ..
    dockerfile: container/Containerfile
  restart: unless-stopped
  depends_on:
    certificates:
      condition: service_completed_successfully
services:
  certificates:
    <<: *node
    restart: "no"
    depends_on: {}
    command: [certificates, --dir, /certificates, "coordinator,localhost,127.0.0.1", "leaf1,localhost,127.0.0.1", "leaf2,localhost,127.0.0.1"]
    # Only this service sees the authority's key. Each node mounts its own certificate.
    volumes:
      - certificates:/certificates
      - coordinator-tls:/certificates/coordinator
      - leaf1-tls:/certificates/leaf1
      - leaf2-tls:/certificates/leaf2
  coordinator:
    <<: *node
    command: [coordinator, --data, /data/node, --listen, "0.0.0.0:7000", --advertise, "coordinator:7000", --bootstrap]
    environment:
      STOA_SECRET: ${STOA_SECRET:?any long random text}
      STOA_TLS_CERT: /certificates/coordinator/cert.pem
      STOA_TLS_KEY: /certificates/coordinator/key.pem
      STOA_TLS_CA: /certificates/coordinator/ca.pem
    ports: ["127.0.0.1:3306:3306", "127.0.0.1:8040:8040", "127.0.0.1:31337:31337", "127.0.0.1:7000:7000"]
    volumes: [coordinator-tls:/certificates/coordinator:ro, coordinator:/data]
  leaf1:
    <<: *node
    command: [leaf, --data, /data/node, --listen, "0.0.0.0:7001"]
    environment: &leaf1
      STOA_SECRET: ${STOA_SECRET:?any long random text}
      STOA_TLS_CERT: /certificates/leaf1/cert.pem
      STOA_TLS_KEY: /certificates/leaf1/key.pem
      STOA_TLS_CA: /certificates/leaf1/ca.pem
    volumes: [leaf1-tls:/certificates/leaf1:ro, leaf1:/data]
  leaf2:
    <<: *node
    command: [leaf, --data, /data/node, --listen, "0.0.0.0:7001"]
    environment:
      <<: *leaf1
      STOA_TLS_CERT: /certificates/leaf2/cert.pem
      STOA_TLS_KEY: /certificates/leaf2/key.pem
      STOA_TLS_CA: /certificates/leaf2/ca.pem
    volumes: [leaf2-tls:/certificates/leaf2:ro, leaf2:/data]
  form:
    <<: *node
    restart: on-failure
    command: [form, "leaf1:7001", "leaf2:7001"]
    environment:
      STOA_SECRET: ${STOA_SECRET:?any long random text}
      STOA_PASSWORD: ${STOA_PASSWORD:?the password of the user root}
      STOA_CONNECT: coordinator:7000
      STOA_TLS_CA: /certificates/leaf1/ca.pem
    volumes: [leaf1-tls:/certificates/leaf1:ro]
volumes:
  certificates:
  coordinator:
  leaf1:
  leaf2:
  coordinator-tls:
  leaf1-tls:
  leaf2-tls:
