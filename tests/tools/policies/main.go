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
	core "k8s.io/client-go/informers/core/v1"
	networking "k8s.io/client-go/informers/networking/v1"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
	"sigs.k8s.io/kube-network-policies/pkg/networkpolicy"
)

// On each event the controller would write its nftables rules again. That drops the packets that wait for a verdict,
// and no rule of its own is needed here. So it gets the informers' caches, and none of their events.
type quiet struct{ cache.SharedIndexInformer }

func (quiet) AddEventHandler(cache.ResourceEventHandler) (cache.ResourceEventHandlerRegistration, error) {
	return nil, nil
}

type (
	policies struct {
		networking.NetworkPolicyInformer
	}
	namespaces struct{ core.NamespaceInformer }
	pods       struct{ core.PodInformer }
)

func (i policies) Informer() cache.SharedIndexInformer {
	return quiet{i.NetworkPolicyInformer.Informer()}
}
func (i namespaces) Informer() cache.SharedIndexInformer {
	return quiet{i.NamespaceInformer.Informer()}
}
func (i pods) Informer() cache.SharedIndexInformer { return quiet{i.PodInformer.Informer()} }

func main() {
	config, err := clientcmd.BuildConfigFromFlags("", os.Getenv("KUBECONFIG"))
	if err != nil {
		log.Fatal(err)
	}
	client := kubernetes.NewForConfigOrDie(config)
	all := informers.NewSharedInformerFactory(client, 0)
	settings := networkpolicy.Config{NodeName: os.Args[1], QueueID: 100}
	controller, err := networkpolicy.NewController(client, policies{all.Networking().V1().NetworkPolicies()},
		namespaces{all.Core().V1().Namespaces()}, pods{all.Core().V1().Pods()}, nil, nil, nil, nil, settings)
	if err != nil {
		log.Fatal(err)
	}
	all.Start(nil)
	log.Fatal(controller.Run(context.Background()))
}
