// Enforces NetworkPolicies on the test's node, with the controller of kube-network-policies.
//
// That project's own command runs only in a pod. This one reads $KUBECONFIG. It judges the packets of netfilter's
// queue 100; the test sends them there by iptables, since not every kernel has the queue of nftables.
package main

import (
	"context"
	"log"
	"os"

	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	client := kubernetes.NewForConfigOrDie(config)
	all := informers.NewSharedInformerFactory(client, 0)
	settings := networkpolicy.Config{NodeName: os.Args[1], QueueID: 100}
	controller, err := networkpolicy.NewController(client, all.Networking().V1().NetworkPolicies(),
		all.Core().V1().Namespaces(), all.Core().V1().Pods(), nil, nil, nil, nil, settings)
	if err != nil {
		log.Fatal(err)
	}
	all.Start(nil)
	log.Fatal(controller.Run(context.Background()))
}
