name: shop
services:
  web:
    image: shop:composed
    build:
      context: .
      args:
        WORD: composed
