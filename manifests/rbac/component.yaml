description: Service accounts and their roles, all namespaced
family: farm
needs: [namespaces]
