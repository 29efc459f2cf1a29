cubes: []
