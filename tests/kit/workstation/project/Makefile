# Nothing in this project knows of the farm.
images:
	docker build --build-arg WORD=plain --tag shop:plain .
	docker buildx bake
	docker compose build
