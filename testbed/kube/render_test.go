//go:build kube

package kube

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"

	"github.com/subak-io/subak/internal/config"
)

const (
	manifests  = "../../docker/kubernetes/"
	everything = "--values=testdata/everything.yaml"
)

func TestThePlainManifestsAreCurrent(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	if out, err := exec.Command(manifests+"generate.sh", dir).CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for _, name := range []string{"gateway.yaml", "pop.yaml"} {
		if string(must(os.ReadFile(dir+"/"+name))) != string(must(os.ReadFile(manifests+name))) {
			t.Errorf("%s is out of date: run docker/kubernetes/generate.sh", name)
		}
	}
}

func TestEveryOptionPassesLintAndStrictValidation(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "strict", "restricted")
	// The Prometheus Operator's real CRDs are not available here, so define stubs that accept any
	// field.
	for _, kind := range []string{"ServiceMonitor", "PrometheusRule"} {
		plural := strings.ToLower(kind) + "s"
		r.call("POST", "/apis/apiextensions.k8s.io/v1/customresourcedefinitions", fmt.Sprintf(`
metadata: {name: %s.monitoring.coreos.com}
spec:
  group: monitoring.coreos.com
  scope: Namespaced
  names: {plural: %[1]s, kind: %s}
  versions: [{name: v1, served: true, storage: true, schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}}]`, plural, kind))
		r.await(kind+" is served", func() bool { return get("/apis/monitoring.coreos.com/v1/" + plural).has("kind") })
	}
	for _, name := range []string{"gateway", "sidecar", "pop", "autoscaled"} {
		if out, err := helm("lint", "--strict", chart, example(name)); err != nil {
			t.Errorf("helm lint of %s: %v\n%s", name, err, out)
		}
		choice := "--set=config.membership.without_majority=witness"
		if name == "pop" {
			choice = "--set=config.membership.without_majority=regroup"
		}
		manifest := r.helm("template", chart, example(name), everything, choice, "--api-versions=monitoring.coreos.com/v1")
		r.create(manifest, "&dryRun=All")
		for _, want := range []string{"enableServiceLinks: false", "grpc-8081", "tls-8443", `budget_node_ready{subak_cluster="`, `",job="subak"}`} {
			if !strings.Contains(manifest, want) {
				t.Errorf("%s lacks %s", name, want)
			}
		}
	}
}

func TestPrometheusGetsATokenThatOnlyReads(t *testing.T) {
	t.Parallel()
	out := release{t, "default"}.helm("template", chart, everything, "--api-versions=monitoring.coreos.com/v1")
	for _, want := range []string{"key: read-token}", "{name: SUBAK_ADMIN_READ_TOKEN_FILE, value: /etc/subak-secret/read-token}"} {
		if !strings.Contains(out, want) || strings.Contains(out, "key: admin-token") {
			t.Errorf("the manifests lack %s, or give the admin token away", want)
		}
	}
}

func TestTheLimitAPIGetsATokenAndAPrivateService(t *testing.T) {
	t.Parallel()
	out := release{t, "default"}.helm("template", chart, "--set=config.limit_api.listen=0.0.0.0:7900,service.type=LoadBalancer,networkPolicy.enabled=true")
	for _, want := range []string{"token_file: /etc/subak-secret/limit-api-token", "{name: http-limit-api, port: 7900}", "ports: [{port: 7900}]"} {
		if !strings.Contains(out, want) || strings.Contains(out, "LoadBalancer") {
			t.Errorf("the manifests lack %s, or have a load balancer", want)
		}
	}
}

func TestHelmDoesNotDistortNumbersOrOff(t *testing.T) {
	t.Parallel()
	var configMap struct{ Data map[string]string }
	out := release{t, "default"}.helm("template", chart, everything, "--api-versions=monitoring.coreos.com/v1", "--show-only=templates/configmap.yaml")
	check(yaml.Unmarshal([]byte(out), &configMap))
	cfg, err := config.Parse("subak.yaml", []byte(configMap.Data["subak.yaml"]))
	if err != nil {
		t.Fatal(err)
	}
	if l := cfg.Listeners[0]; l.Rules[0].Cost != 10_000_000 || l.Headers != "off" || l.RetryBy != "off" {
		t.Errorf("the listener became %+v", l)
	}
}

func TestBadValuesGetOneLineOfAdvice(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ example, values, want string }{
		{"", "", "copy the chart's examples/gateway.yaml"},
		{"gateway", "replicaCount=3", "'replicaCount' not allowed"},
		{"gateway", "replicas=1", "set replicas to 3"},
		{"gateway", "fullnameOverride=" + strings.Repeat("a", 53), "at most 52"},
		{"gateway", "config.cluster.state=new", "run kubectl annotate"},
		{"gateway", `podAnnotations.subak\.io/bootstrap=yes`, "remove subak.io/bootstrap"},
		{"gateway", "extraEnv[0].name=SUBAK_CLUSTER_STATE", "remove SUBAK_CLUSTER_STATE"},
		{"gateway", "config.gossip.keys={secret}", "put the keys into the Secret"},
		{"gateway", "config.listeners[0].listen=0.0.0.0:7947", "in use by the admin interface: choose another port"},
		{"gateway", "config.listeners[0].listen=0.0.0.0", "write listen: 0.0.0.0:8080"},
		{"gateway", "config.limit_api.listen=0.0.0.0:7947", "in use by the admin interface"},
		{"gateway", "serviceMonitor.enabled=true", "install the Prometheus Operator"},
		{"gateway", "autoscaling.enabled=true", "set config.nodes to auto"},
		{"autoscaled", "autoscaling.minReplicas=2", "at least 3"},
		{"autoscaled", "pop.name=ams", "list the PoPs"},
		{"gateway", "config.membership.without_majority=witnes", "must be one of"},
		{"gateway", "extraEnv[0].name=SUBAK_MEMBERSHIP_WITHOUT_MAJORITY", "set config.membership.without_majority"},
		{"gateway", "extraEnv[0].name=SUBAK_NODE_DRAIN", "set config.node.drain"},
		{"pop", "config.membership.without_majority=witness", "only the pods of one Kubernetes cluster"},
		{"pop", "pop.name=", "remove it, or set pop.name"},
		{"pop", "pop.name=lhr", "list every PoP"},
		{"pop", "config.cluster.name=", "give all PoPs the same cluster name"},
		{"pop", "config.gossip.seeds=null", "list host:port"},
		{"pop", "pop.advertise=", "set it to the DNS name"},
		{"pop", "pop.advertise=ams.example.com:7946", "set the port in pop.port"},
		{"pop", "pop.expose=NodePort", "30000 to 32767"},
	} {
		args := []string{"template", chart, "--set=" + tc.values}
		if tc.example != "" {
			args = append(args, example(tc.example))
		}
		out, err := helm(args...)
		message, _, _ := strings.Cut(strings.TrimSpace(out), "\n\n") // helm adds a hint about --debug
		if last := message[strings.LastIndex(message, "\n")+1:]; err == nil || !strings.Contains(last, tc.want) {
			t.Errorf("%s: want a failure that ends with %q, got %v:\n%.500s", tc.values, tc.want, err, out)
		}
	}
}
