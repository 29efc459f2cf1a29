services:
  board:
    image: example/board:1
    env_file: .env
    volumes: ["../files/board.ini:/etc/board.ini:ro"]
    depends_on: [store]
  store:
    image: mongo:7
    volumes: ["store:/data/db"]
