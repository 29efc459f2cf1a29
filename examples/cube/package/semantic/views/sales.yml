views:
  - name: sales
    cubes:
      - join_path: orders
        includes: [day, revenue]
