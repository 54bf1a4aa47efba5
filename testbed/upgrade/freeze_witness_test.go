//go:build upgrade

package upgrade

import (
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"fmt"
	"net"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/subak-io/subak/chaos/nodes/apiserver"
	"github.com/subak-io/subak/internal/model/api"
	"github.com/subak-io/subak/testbed/fleet"
	"github.com/subak-io/subak/testbed/frozen"
)

// inPod runs a binary in a mount namespace that has a service account where the kubelet mounts it.
const inPod = `#!/bin/sh
export KUBERNETES_SERVICE_HOST=%s KUBERNETES_SERVICE_PORT=%s
exec unshare --map-root-user --mount sh -ec 'mount -t tmpfs run /var/run
	mkdir -p /var/run/secrets/kubernetes.io
	ln -s "$0" /var/run/secrets/kubernetes.io/serviceaccount
	exec "$@"' "$(dirname "$0")" %q "$@"
`

// podOf returns a script that runs the release as a pod of the API server.
func podOf(t *testing.T, old release, server *httptest.Server, name string) (script string) {
	host, port, err := net.SplitHostPort(server.Listener.Addr().String())
	must(t, err)
	dir := t.TempDir()
	for file, text := range map[string]string{
		"namespace": "default",
		"token":     "." + base64.RawURLEncoding.EncodeToString(fmt.Appendf(nil, `{"kubernetes.io": {"pod": {"name": %q}}}`, name)) + ".",
		"ca.crt":    string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})),
		"subak":     fmt.Sprintf(inPod, host, port, old.binary),
	} {
		must(t, os.WriteFile(filepath.Join(dir, file), []byte(text), 0o700))
	}
	return filepath.Join(dir, "subak")
}

// A Deployment without disks is scaled to zero, so only the witness has the applied limit, the counts and the block.
func freezeWitness(t *testing.T, old release) {
	const limits = "budgets: [{name: origin, limit: 3000/s}]"
	g := &gateway{Fleet: newFleet(t, ""), t: t}
	g.Config = "nodes: auto\nmembership: {without_majority: witness}" + monthlyLimits
	kube := apiserver.New(func() (pods []string) {
		for _, n := range g.Running() {
			pods = append(pods, n.Name)
		}
		return pods
	})
	server := httptest.NewTLSServer(kube)
	t.Cleanup(server.Close)
	scaleTo := func(names ...string) {
		for _, name := range names {
			g.Node(name)
		}
		for _, name := range names {
			g.Node(name).Start(fleet.Options{Binary: podOf(t, old, server, name)})
		}
		g.awaitReady()
	}
	scaleTo("a", "b")
	a := g.Node("a")
	_, err := a.Admin.Change(t.Context(), api.ChangeRequest{File: strings.Replace(limits, "3000", "900", 1)})
	must(t, err)
	g.Await("the limit is in force", func() bool { s := a.Status(); return s.Epoch.Active && s.Budgets[0].Limit == 900 })
	a.MustRun("key", "block", "plain", "thief")
	expectAdmitted(t, g.Fleet, "plain", "customer", 10, 10)
	g.stop(g.Running()...)

	r := newRecorder(t, old, g.Fleet)
	r.Files[frozen.Kubernetes], err = json.Marshal(kube)
	must(t, err)
	scaleTo("c", "d")
	r.allHave(limitsAre("origin=900"))
	r.reports(`POST /v1/keys/show {"name": "plain", "key": "thief"}`, `{"limit": "blocked"}`)
	r.reports(`POST /v1/keys/show {"name": "plain", "key": "customer"}`, `{"amounts": [{"most": 40, "left": 30}]}`)
}
