// Runs the controllers and the webhook of cert-manager in one process, beside the test's node.
//
// Its own commands are modules that are not published. This one reads $KUBECONFIG, and has their defaults, but for
// DNS: it asks one server, and looks again sooner.
package main

import (
	"context"
	"flag"
	"log"
	"os"
	"time"

	config "github.com/cert-manager/cert-manager/internal/apis/config/webhook"
	"github.com/cert-manager/cert-manager/internal/webhook"
	"github.com/cert-manager/cert-manager/pkg/controller"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmechallenges"
	_ "github.com/cert-manager/cert-manager/pkg/controller/acmeorders"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/acme"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/revisionmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/clusterissuers"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/acme"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
	"github.com/cert-manager/cert-manager/pkg/logs"
	"k8s.io/apimachinery/pkg/api/resource"
	ctrl "sigs.k8s.io/controller-runtime/pkg/log"
)

var (
	dns         = flag.String("dns", "", "the DNS server that is asked, with its port")
	solverImage = flag.String("solver-image", "", "the image of the pods for HTTP-01")
	port        = flag.Int("port", 10260, "the webhook's port")
	certificate = flag.String("certificate", "", "the webhook's certificate")
	key         = flag.String("key", "", "its key")
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

func options() controller.ContextOptions {
	cpu, memory := resource.MustParse("10m"), resource.MustParse("64Mi")
	return controller.ContextOptions{
		Kubeconfig:         os.Getenv("KUBECONFIG"),
		KubernetesAPIQPS:   20,
		KubernetesAPIBurst: 50,
		IssuerOptions:      controller.IssuerOptions{ClusterResourceNamespace: "cert-manager"},
		SchedulerOptions:   controller.SchedulerOptions{MaxConcurrentChallenges: 60},
		CertificateOptions: controller.CertificateOptions{
			CopiedAnnotationPrefixes:                 []string{"*"},
			CertificateRequestMinimumBackoffDuration: time.Hour,
			CertificateRequestMaximumBackoffDuration: 32 * time.Hour,
		},
		ACMEOptions: controller.ACMEOptions{
			HTTP01SolverImage:                 *solverImage,
			HTTP01SolverResourceRequestCPU:    cpu,
			HTTP01SolverResourceLimitsCPU:     resource.MustParse("100m"),
			HTTP01SolverResourceRequestMemory: memory,
			HTTP01SolverResourceLimitsMemory:  memory,
			ACMEHTTP01SolverRunAsNonRoot:      true,
			HTTP01SolverNameservers:           []string{*dns},
			DNS01Nameservers:                  []string{*dns},
			DNS01CheckRetryPeriod:             2 * time.Second,
		},
	}
}

func main() {
	flag.Parse()
	ctrl.SetLogger(logs.Log)
	ctx := logs.NewContext(context.Background(), logs.Log)
	factory := must(controller.NewContextFactory(ctx, options()))
	for _, build := range controller.Known() {
		one := must(build(factory))
		go func() { log.Fatal(one.Run(5, ctx)) }()
	}
	shared := must(factory.Build())
	shared.SharedInformerFactory.Start(nil)
	shared.KubeSharedInformerFactory.Start(nil)
	shared.HTTP01ResourceMetadataInformersFactory.Start(nil)

	settings := config.WebhookConfiguration{KubeConfig: os.Getenv("KUBECONFIG"), SecurePort: int32(*port), MetricsListenAddress: "0"}
	settings.TLSConfig.Filesystem.CertFile, settings.TLSConfig.Filesystem.KeyFile = *certificate, *key
	log.Fatal(must(webhook.NewCertManagerWebhookServer(logs.Log, settings)).Run(ctx))
}
