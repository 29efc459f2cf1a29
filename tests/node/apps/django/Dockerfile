FROM django:5
WORKDIR /app
COPY . .
