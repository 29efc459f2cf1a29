cubes:
  - name: orders
    sql_table: public.orders
    dimensions:
      - name: day
        sql: day
        type: time
    measures:
      - name: revenue
        sql: cents
        type: sum
