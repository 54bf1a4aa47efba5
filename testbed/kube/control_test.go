//go:build kube

package kube

import (
	"bytes"
	"context"
	"crypto/rand"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	// Fixed ports cannot collide, because the tests have their own network namespace.
	apiAddress = "127.0.0.1:6443"
	apiURL     = "https://" + apiAddress
	etcdURL    = "http://127.0.0.1:2379"
	// patience is a generous timeout that only keeps a broken build from hanging.
	patience = 3 * time.Minute
)

var (
	processes *rig.Rig
	apiServer *rig.Process
	machine   *kubelet
	apiToken  = rand.Text()
	apiClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}, ForceAttemptHTTP2: true}}
)

func TestMain(m *testing.M) {
	if err := run(m); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
}

func run(m *testing.M) error {
	if os.Geteuid() != 0 {
		return fmt.Errorf("the pods run as their own user: run make suite NAME=kube as root")
	}
	for _, tool := range []string{"subak", "helm", "etcd", "kube-apiserver", "kube-controller-manager"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%s is not on the PATH: run make suite NAME=kube with micromamba installed", tool)
		}
	}
	if err := wan.Isolate(); err != nil {
		return err
	}
	syscall.Umask(0o022)
	dir, remove := scratchDir()
	defer remove()
	processes = must(rig.New("sbk"))
	defer processes.Close(0)
	if err := startControlPlane(dir); err != nil {
		return err
	}
	machine = startKubelet(dir)
	defer machine.stop()
	m.Run()
	return nil
}

func startControlPlane(dir string) error {
	at := func(name string) string { return filepath.Join(dir, name) }
	check(os.WriteFile(at("tokens"), []byte(apiToken+",admin,1,system:masters\n"), 0o600))
	check(os.WriteFile(at("kubeconfig"), fmt.Appendf(nil, `
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: test}}]
clusters: [{name: test, cluster: {server: %q, certificate-authority: %q}}]
users: [{name: test, user: {token: %q}}]`, apiURL, at("apiserver.crt"), apiToken), 0o600))
	os.Setenv("KUBECONFIG", at("kubeconfig"))
	os.Setenv("HOME", dir) // for helm's caches
	os.Setenv("GOGC", "400")

	start := func(name string, args ...string) *rig.Process {
		return must(processes.Start(rig.Launch{Name: name, Path: name, Args: args}))
	}
	etcd := start("etcd", "--data-dir="+at("etcd"), "--listen-client-urls="+etcdURL, "--advertise-client-urls="+etcdURL,
		"--heartbeat-interval=20", "--election-timeout=100")
	apiServer = start("kube-apiserver", "--etcd-servers="+etcdURL, "--bind-address=127.0.0.1", "--advertise-address=127.0.0.1",
		"--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.96.0.0/16", "--cert-dir="+dir,
		"--authorization-mode=RBAC", "--token-auth-file="+at("tokens"), "--enable-priority-and-fairness=false", "--service-account-issuer="+apiURL,
		"--service-account-key-file="+at("apiserver.key"), "--service-account-signing-key-file="+at("apiserver.key"))
	for deadline := time.Now().Add(patience); ; time.Sleep(100 * time.Millisecond) {
		if _, err := call("GET", "/readyz", ""); err == nil {
			break
		}
		for _, p := range []*rig.Process{apiServer, etcd} {
			if ended, _ := p.Ended(); ended || time.Now().After(deadline) {
				return p.Failure()
			}
		}
	}
	start("kube-controller-manager", "--kubeconfig="+at("kubeconfig"), "--leader-elect=false", "--secure-port=0", "--kube-api-qps=500",
		"--root-ca-file="+at("apiserver.crt"), "--horizontal-pod-autoscaler-sync-period=1s",
		"--controllers=statefulset,deployment,replicaset,horizontalpodautoscaling,job,endpointslice,disruption,garbagecollector,serviceaccount,root-ca-cert-publisher,pvc-protection")
	return nil
}

// object is a Kubernetes API object or one of its fields. Missing fields read as empty.
type object struct{ value any }

func (o object) at(path string) object {
	for name := range strings.SplitSeq(path, ".") {
		fields, _ := o.value.(map[string]any)
		o = object{fields[name]}
	}
	return o
}

func (o object) fields() map[string]object {
	out := map[string]object{}
	fields, _ := o.value.(map[string]any)
	for name, v := range fields {
		out[name] = object{v}
	}
	return out
}

func (o object) list(path string) (out []object) {
	items, _ := o.at(path).value.([]any)
	for _, v := range items {
		out = append(out, object{v})
	}
	return out
}

func (o object) String() string {
	if o.value == nil {
		return ""
	}
	return fmt.Sprint(o.value)
}

func (o object) text(path string) string { return o.at(path).String() }
func (o object) has(path string) bool    { return o.at(path).value != nil }

func (o object) number(path string) int {
	n, _ := o.at(path).value.(float64)
	return int(n)
}

// call sends YAML to the API server, or a JSON merge patch. A warning is an error.
func call(method, path, body string) (o object, err error) {
	req := must(http.NewRequest(method, apiURL+path, strings.NewReader(body)))
	req.Header.Set("Authorization", "Bearer "+apiToken)
	req.Header.Set("Content-Type", "application/yaml")
	if method == "PATCH" {
		req.Header.Set("Content-Type", "application/merge-patch+json")
	}
	resp, err := apiClient.Do(req)
	if err != nil {
		return o, err
	}
	defer resp.Body.Close()
	data, err := io.ReadAll(resp.Body)
	if warning := resp.Header.Get("Warning"); resp.StatusCode >= 300 || warning != "" {
		return o, fmt.Errorf("%s %s: %s %s %.600s", method, path, resp.Status, warning, data)
	}
	if bytes.HasPrefix(data, []byte("{")) {
		err = json.Unmarshal(data, &o.value)
	}
	return o, err
}

// watch reports every version of a collection's objects until ctx ends. After an
// interruption it starts again with their current versions.
func watch(ctx context.Context, path string, changed func(o object, deleted bool)) {
	for ; ctx.Err() == nil; time.Sleep(syncEvery) {
		req := must(http.NewRequestWithContext(ctx, "GET", apiURL+path+"?watch=true&resourceVersion=0", nil))
		req.Header.Set("Authorization", "Bearer "+apiToken)
		resp, err := apiClient.Do(req)
		if err != nil {
			continue
		}
		for events := json.NewDecoder(resp.Body); ; {
			var event object
			if events.Decode(&event.value) != nil || !event.has("object.metadata.uid") {
				break
			}
			changed(event.at("object"), event.text("type") == "DELETED")
		}
		resp.Body.Close()
	}
}

// get fetches an API object. It returns an empty object if there is none at path.
func get(path string) object {
	o, _ := call("GET", path, "")
	return o
}

func core(namespace, rest string) string { return "/api/v1/namespaces/" + namespace + "/" + rest }

// check and must panic on errors of the test infrastructure, as opposed to failures of the chart.
func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}
