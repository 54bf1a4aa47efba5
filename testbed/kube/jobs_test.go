//go:build kube

package kube

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/subak-io/subak/internal/model/api"
)

// refused runs a helm command that a Job must stop, and checks the Job's output.
func (r release) refused(wants []string, verb string, args ...string) {
	r.Helper()
	before := len(machine.podsIn(r.namespace))
	out, err := helm(append([]string{verb, "--namespace=" + r.namespace, "subak"}, args...)...)
	pods := machine.podsIn(r.namespace)[before:]
	if err == nil || len(pods) == 0 {
		r.Fatalf("helm %s %v was not stopped by a Job: %v\n%s", verb, args, err, out)
	}
	said := pods[len(pods)-1].process.Load().Last(20)
	r.Log(said)
	for _, want := range wants {
		if !strings.Contains(said, want) {
			r.Errorf("the Job does not say %q", want)
		}
	}
}

func (r release) refusedUpgrade(want string, args ...string) {
	r.Helper()
	r.refused([]string{want}, "upgrade", append([]string{chart, "--reuse-values", "--disable-openapi-validation"}, args...)...)
}

// valuesFile returns the flag for a values file with the given text.
func valuesFile(t *testing.T, text string) string {
	path := filepath.Join(t.TempDir(), "values.yaml")
	check(os.WriteFile(path, []byte(text), 0o600))
	return "--values=" + path
}

func TestAScaleDownStopsIfItsJobCannotReachThePods(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "meshed", "restricted")
	r.install("gateway", "--no-hooks", "--set=config.membership.without_majority=refuse")
	r.awaitShared(3, 3, 30)
	r.upgrade("--set=replicas=5")
	r.awaitShared(5, 5, 30)

	pods := r.nodes()
	machine.network.cut(pods, true)
	const why = "5 pods are ready, but this Job cannot query them"
	r.refusedUpgrade(why, "--set=replicas=2")
	r.refused([]string{why}, "rollback", "1")
	if !slices.Equal(pods, r.nodes()) {
		t.Fatal("pods were removed")
	}

	machine.network.cut(pods, false)
	r.helm("rollback", "2") // Helm accepts no upgrade after a rollback that a hook has stopped
	r.upgrade("--set=replicas=2")
	r.awaitShared(2, 2, 30)
}

func TestAScaleDownThatRepairsAReleaseWithoutReadyPodsPasses(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "repaired", "restricted")
	r.install("gateway", "--no-hooks", "--set=config.membership.without_majority=refuse,config.admin.ready_when_isolated=false")
	r.awaitShared(3, 3, 30)
	pods := r.nodes()
	machine.network.cut(pods[:1], true)
	r.loseVolumes(pods[1:]...) // their successors wait for the pod that is cut off
	r.awaitNodes(3, "no pod is ready", func(p *pod, s api.Status) bool { return !slices.Contains(pods[1:], p) && !s.Ready })
	r.await("Kubernetes sees that", func() bool { return len(endpoints(r.namespace, "subak-admin")) == 0 })
	upgraded := make(chan error, 1)
	go func() {
		_, err := helm("upgrade", "subak", chart, "--namespace="+r.namespace, "--reuse-values", "--disable-openapi-validation", "--set=replicas=2")
		upgraded <- err
	}()
	r.await("a pod is removed", func() bool { return len(r.nodes()) == 2 })
	first := r.nodes()
	r.loseVolumes(first...) // the next pods have the new file
	r.awaitReplaced(first, 2)
	if err := <-upgraded; err != nil {
		t.Fatal(err)
	}
	r.awaitShared(2, 2, 30)
}

func TestTheJobsOpenTheFilesThatThePodsOpen(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "files", "restricted")
	r.call("POST", core(r.namespace, "secrets"), "metadata: {name: extra}\nstringData: {token: a-token-for-single-keys, page.html: Later}")
	r.call("POST", core(r.namespace, "persistentvolumeclaims"), "metadata: {name: logs}\nspec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: 1Gi}}}")
	r.install("gateway", "--set=config.listeners[0].refusal_page=/etc/extra/page.html", valuesFile(t, `
config:
  admin: {keys_token_file: /etc/extra/token}
  access_log: {file: /var/log/subak/access.log}
extraVolumes: [{name: extra, secret: {secretName: extra}}, {name: logs, persistentVolumeClaim: {claimName: logs}}]
extraVolumeMounts: [{name: extra, mountPath: /etc/extra}, {name: logs, mountPath: /var/log/subak}]`))
	r.awaitShared(3, 3, 30)
	if volumes := machine.podsIn(r.namespace)[0].spec.text("volumes"); strings.Contains(volumes, "claimName") {
		t.Errorf("the Job needs a claim that a pod may hold: %s", volumes)
	}

	pods := r.nodes()
	for values, want := range map[string]string{
		"config.listeners[0].tls.cert_file=/etc/tsl/tls.crt,config.listeners[0].tls.key_file=/etc/tsl/tls.key": "/etc/tsl/tls.crt",
		"config.listeners[0].refusal_page=/etc/extra/page.htm":                                                 "/etc/extra/page.htm",
		"extraVolumes[0].secret.secretName=extar":                                                              "/etc/extra/token",
		"extraEnv[0].name=SUBAK_ADMIN_KEYS_TOKEN_FILE,extraEnv[0].value=/etc/extra/tokn":                       "/etc/extra/tokn",
	} {
		// Without all of the values, --set would replace a whole list.
		current := valuesFile(t, strings.TrimPrefix(must(helm("get", "values", "subak", "--namespace=files", "--revision=1")), "USER-SUPPLIED VALUES:"))
		r.refusedUpgrade(want, current, "--set="+values)
	}
	if !slices.Equal(pods, r.nodes()) {
		t.Error("a refused upgrade has restarted pods")
	}
}

// parentChart returns a copy of testdata/parent with the chart as its dependency.
func parentChart(t *testing.T) string {
	dir := t.TempDir()
	check(os.CopyFS(dir, os.DirFS("testdata/parent")))
	check(os.CopyFS(dir+"/charts/subak", os.DirFS(chart)))
	return dir
}

func TestAParentChartMayCreateWhatThePodsNeed(t *testing.T) {
	t.Parallel()
	r, parent := newRelease(t, "parent", "restricted"), parentChart(t)
	flags := []string{parent, "--disable-openapi-validation", "--timeout=90s"}
	r.refused([]string{"budgets[0].limit"}, "install", append(flags, "--set=subak.config.budgets[0].name=origin,subak.config.budgets[0].limit=fast")...)
	r.helm("uninstall")

	r.helm("install", flags...)
	// As External Secrets would, some time after Helm has created the ExternalSecret.
	r.call("POST", core(r.namespace, "secrets"), "metadata: {name: external}\nstringData: {key: the-key-of-the-origin}")
	r.awaitShared(3, 3, 30)

	// One upgrade adds an entry to the Secret and begins to use it.
	r.helm("upgrade", append(flags, "--set=limitAPIToken=a-token-for-the-limit-api,subak.config.limit_api.listen=0.0.0.0:7900,subak.config.limit_api.trusted_peers={10.0.0.0/8}")...)
	r.refused([]string{"/etc/pagse/"}, "upgrade", append(flags, "--set=subak.config.admin.keys_token_file=/etc/pagse/token")...)
}

// Argo CD runs the Jobs from the output of helm template, before it creates the other objects of
// the application.
func TestTheJobsOfAFirstSyncNeedNoSecret(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "first-sync", "restricted")
	for text := range strings.SplitSeq(r.helm("template", chart, example("gateway"), "--set=secretName=later"), "\n---\n") {
		if strings.Contains(text, "helm.sh/hook: pre-") {
			r.create(text, "")
		}
	}
	for _, name := range []string{"subak-check", "subak-shrink"} {
		var job object
		r.await(name+" has ended", func() bool {
			job = get("/apis/batch/v1/namespaces/first-sync/jobs/" + name)
			return job.has("status.succeeded") || job.has("status.failed")
		})
		if job.has("status.failed") {
			t.Errorf("%s has failed", name)
		}
	}
}

func TestAJobNamesTheTextsThatHelmMayHaveChanged(t *testing.T) {
	t.Parallel()
	r := newRelease(t, "texts", "restricted")
	withHeaders := func(headers string) string {
		return valuesFile(t, `
config:
  listeners:
    - {name: web, listen: "0.0.0.0:8080", backends: [{url: "http://origin:8080"}], default: {budget: origin}, add_headers: {`+headers+`}}`)
	}
	values := []string{example("gateway"), "--disable-openapi-validation", withLimit(30), "--set=shutdownDelaySeconds=0"}
	r.refused([]string{"X-Word: ", "X-Version: ", "X-Octal: ", "X-Long: ", "add_headers.false: "}, "install",
		append(values, chart, withHeaders(`X-Word: no, X-Version: 1.10, X-Octal: 0123, X-Long: 123456789012345678901234, n: a`))...)
	r.helm("uninstall")

	// The released Jobs run the present image here, which must not need what only the present chart gives it.
	r.helm("install", append(values, releasedChart(t), withHeaders(`X-Old: "2"`))...)
	r.awaitShared(3, 3, 30)
	pods := r.nodes()
	r.upgrade()
	r.refusedUpgrade("X-Old: ", withHeaders("X-Old: 2.10"))
	r.upgrade(withHeaders(`X-Old: "2", X-Word: "no", X-Version: "1.10", X-Octal: "0123", X-Date: 2023-06-01, X-Time: 12:30`))
	file := get(core(r.namespace, "configmaps/subak")).text("data")
	for _, want := range []string{`"no"`, `"1.10"`, `"0123"`, `"2023-06-01"`, `"12:30"`} {
		if !strings.Contains(file, want) {
			t.Errorf("%s is not in %s", want, file)
		}
	}
	r.helm("rollback", "2")
	if !slices.Equal(pods, r.nodes()) {
		t.Error("the upgrade from the released chart has restarted pods")
	}
}

func TestAJobHasThePodsLabelsAndMachinesButNoSidecarAndNoTraffic(t *testing.T) {
	t.Parallel()
	out := release{t, "default"}.helm("template", chart, example("gateway"), "--show-only=templates/hooks.yaml", valuesFile(t, `
podLabels: {team: edge, app: shop, tier: front, sidecar.istio.io/inject: "true", istio.io/rev: stable, kuma.io/sidecar-injection: disabled}
podAnnotations: {linkerd.io/inject: enabled}
hooks: {podLabels: {role: job}}
affinity:
  nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: pool, operator: Exists}]}]}}
  podAntiAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      - {topologyKey: rack, labelSelector: {matchLabels: {app: shop}, matchExpressions: [{key: tier, operator: Exists}]}}`))
	jobs := 0
	for text := range strings.SplitSeq(out, "\n---\n") {
		pod := parse(text).at("spec.template")
		if !pod.has("spec") {
			continue
		}
		jobs++
		const want = "map[app.kubernetes.io/component:hook app.kubernetes.io/instance:subak app.kubernetes.io/name:subak kuma.io/sidecar-injection:disabled role:job team:edge]"
		if got := pod.text("metadata.labels"); got != want {
			t.Errorf("the labels are %s, want %s", got, want)
		}
		if strings.Contains(pod.text("metadata.annotations"), "linkerd") || !pod.has("spec.readinessGates") ||
			!pod.has("spec.affinity.nodeAffinity") || pod.has("spec.affinity.podAntiAffinity") {
			t.Errorf("got\n%s", text)
		}
	}
	if jobs != 3 {
		t.Errorf("got %d Jobs, want 3", jobs)
	}
}
