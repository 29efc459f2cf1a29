FROM django:5
ENV PYTHONUNBUFFERED=1
RUN useradd --create-home --uid 1001 app && mkdir -p /data/uploads && chown app /data/uploads
WORKDIR /app
COPY . .
USER app
EXPOSE 8000
CMD ["gunicorn", "--bind", "0.0.0.0:8000", "--access-logfile", "-", "notes.wsgi"]
