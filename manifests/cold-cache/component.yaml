description: Cold cache in an S3 bucket, and the Job that sets its expiry rules
family: farm
runlevel: rc4
needs: [namespaces]
enabled: s3.bucket and s3.lifecycle.enabled
images: [image]
values:
  s3.bucket:
    type: string
    format: s3-name
    optional: true
    default: ""
    description: S3 bucket of the cold cache; empty means none
  s3.region:
    type: string
    format: s3-name
    default: us-east-1
    description: Region of the bucket
  s3.endpoint:
    type: string
    format: url
    default: ""
    description: URL of the S3 server; empty means AWS
  s3.credsSecret:
    type: string
    format: name
    optional: true
    default: ""
    description: Secret of the builds namespace with the keys AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, with which the server gets each project temporary credentials
  s3.sharedKey:
    type: bool
    default: false
    description: Whether every trusted daemon holds the bucket's key, so that projects can read and change each other's cold caches; for S3 servers without STS
  s3.cacheExportInterval:
    type: duration
    min: 0
    default: 6h
    description: Time between exports of a project to the bucket; 0s lets every build export
  s3.lifecycle.enabled:
    type: bool
    default: true
    description: Whether a Job adds expiry rules to the bucket
  s3.lifecycle.expireDays:
    type: int
    min: 1
    max: 36500
    default: 60
    description: Days after its last export until a cache expires
  s3.lifecycle.abortMultipartDays:
    type: int
    min: 1
    max: 36500
    default: 7
    description: Days until an unfinished upload is removed
