description: The custom resource of a project
family: farm
