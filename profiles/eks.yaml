description: Amazon EKS; gp3 volumes, a Network Load Balancer of the AWS Load Balancer Controller
extends: default
values:
  spread:
    zones: prefer
  storage:
    class:
      create: true
      # Of the EBS CSI add-on; of EKS Auto Mode it is ebs.csi.eks.amazonaws.com.
      provisioner: ebs.csi.aws.com
      parameters:
        type: gp3
  gateway:
    service:
      annotations:
        service.beta.kubernetes.io/aws-load-balancer-type: external
        service.beta.kubernetes.io/aws-load-balancer-nlb-target-type: ip
        service.beta.kubernetes.io/aws-load-balancer-scheme: internet-facing
        service.beta.kubernetes.io/aws-load-balancer-attributes: load_balancing.cross_zone.enabled=true
        # The longest that there is, of the listener of gateway.externalPort.
        service.beta.kubernetes.io/aws-load-balancer-listener-attributes.TCP-1234: tcp.idle_timeout.seconds=6000
