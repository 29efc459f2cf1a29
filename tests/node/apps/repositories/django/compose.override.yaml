# For development.
services:
  api:
    command: python manage.py runserver 0.0.0.0:8000
    volumes:
      - ./backend:/app

  db:
    ports:
      - "5432:5432"
