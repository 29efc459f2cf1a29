services:
  backend:
    command: npm run start:watch
    environment:
      - PAGE_SIZE=50
    ports:
      - 9229:9229
    volumes:
      - ./backend:/app
      - /app/node_modules
      - type: bind
        source: ./uploads
        target: /app/uploads
