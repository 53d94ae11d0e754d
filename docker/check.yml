# Lets docker/check call one instance of each service directly, on a free port.
services:
  inventory-2:
    ports: ["127.0.0.1::8201"]
  billing-2:
    ports: ["127.0.0.1::8301"]
  checkout-2:
    ports: ["127.0.0.1::8101"]
