//go:build kube

package kube

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/subak-io/subak/internal/sim/rig"
	"github.com/subak-io/subak/testbed/wan"
)

const (
	entrypoint = "/usr/bin/subak"
	syncEvery  = 150 * time.Millisecond
)

// scratchDir mounts a temporary tmpfs, so that one unmount removes the pods' mounts too.
func scratchDir() (dir string, remove func()) {
	dir = must(os.MkdirTemp("", "subak-kube"))
	check(syscall.Mount("tmpfs", dir, "tmpfs", 0, ""))
	return dir, func() {
		syscall.Unmount(dir, syscall.MNT_DETACH)
		os.Remove(dir)
	}
}

// kubelet is a fake kubelet that runs the first container of every pod, which may be a sidecar. It
// restarts a container only when a test requests it.
type kubelet struct {
	dir     string
	network *network
	stop    func()
	// prompt is the set of namespaces whose running pods get ConfigMap updates promptly. Running
	// pods in other namespaces get no updates. That models a real kubelet, whose delay of about a
	// minute is longer than a rollout.
	prompt sync.Map
	// images maps an image's tag to its binary. All other tags have the subak on the PATH.
	images sync.Map

	mu   sync.Mutex
	pods []*pod // all that were started, oldest first
}

func startKubelet(dir string) *kubelet {
	must(call("POST", "/api/v1/nodes", "metadata: {name: machine}"))
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	k := &kubelet{dir: dir, network: newNetwork(), stop: func() { cancel(); running.Wait() }}
	running.Go(func() { watch(ctx, "/apis/discovery.k8s.io/v1/endpointslices", noteSlice) })
	running.Go(func() {
		seen := map[string]*pod{}
		watch(ctx, "/api/v1/pods", func(spec object, _ bool) {
			if spec.text("spec.schedulerName") != "default-scheduler" {
				return // a test simulates this pod's process, so do not start one
			}
			uid := spec.text("metadata.uid")
			if p := seen[uid]; p != nil {
				p.latest.Store(&spec)
				return
			}
			p := k.newPod(spec)
			seen[uid] = p
			running.Go(func() { p.run(ctx) })
		})
	})
	return k
}

func (k *kubelet) podsIn(namespace string) (pods []*pod) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, p := range k.pods {
		if p.namespace == namespace {
			pods = append(pods, p)
		}
	}
	return pods
}

type pod struct {
	k                          *kubelet
	namespace, name, uid, root string
	spec, container            object
	latest                     atomic.Pointer[object]
	host                       *wan.Host
	client                     *http.Client
	process                    atomic.Pointer[rig.Process]
	// unreachable makes the kubelet neither report the pod's status nor stop it, as if its machine
	// were partitioned.
	unreachable atomic.Bool
	projected   map[string]map[string]string // files by directory
}

func (k *kubelet) newPod(o object) *pod {
	p := &pod{
		k: k, namespace: o.text("metadata.namespace"), name: o.text("metadata.name"), uid: o.text("metadata.uid"),
		spec: o.at("spec"), container: append(o.list("spec.initContainers"), o.list("spec.containers")...)[0], host: k.network.hostFor(o), projected: map[string]map[string]string{},
	}
	p.root, p.client = filepath.Join(k.dir, p.uid), clientOn(p.host)
	p.latest.Store(&o)
	return p
}

func (p *pod) path() string { return core(p.namespace, "pods/"+p.name) }

func (p *pod) run(ctx context.Context) {
	if _, err := call("POST", p.path()+"/binding", fmt.Sprintf("metadata: {name: %s, uid: %s}\ntarget: {name: machine}", p.name, p.uid)); err != nil {
		return // the pod was deleted meanwhile
	}
	for !p.hasSources() {
		if ctx.Err() != nil {
			return
		}
		time.Sleep(syncEvery)
	}
	p.makeRoot()
	p.syncVolumes()
	p.startContainer()
	p.k.mu.Lock()
	p.k.pods = append(p.k.pods, p)
	p.k.mu.Unlock()

	for reported := ""; p.unreachable.Load() || !p.latest.Load().has("metadata.deletionTimestamp"); time.Sleep(syncEvery) {
		if ctx.Err() != nil {
			return
		}
		if p.unreachable.Load() {
			continue
		}
		if status := p.status(); status != reported {
			if _, err := call("PATCH", p.path()+"/status", status); err == nil {
				reported = status
			}
		}
		p.syncVolumes()
	}
	time.Sleep(time.Duration(p.container.number("lifecycle.preStop.sleep.seconds")) * time.Second)
	p.process.Load().Stop(time.Duration(p.spec.number("terminationGracePeriodSeconds")) * time.Second)
	call("PATCH", p.path()+"/status", p.status())
	call("DELETE", p.path(), fmt.Sprintf("gracePeriodSeconds: 0\npreconditions: {uid: %s}", p.uid))
}

// hasSources reports whether the Secrets and ConfigMaps exist without which a kubelet does not start
// the container.
func (p *pod) hasSources() bool {
	lacks := func(source object, kind, nameField string) bool {
		return source.has(nameField) && source.text("optional") != "true" && !get(core(p.namespace, kind+"/"+source.text(nameField))).has("kind")
	}
	lacksVolume := slices.ContainsFunc(p.spec.list("volumes"), func(v object) bool {
		return lacks(v.at("secret"), "secrets", "secretName") || lacks(v.at("configMap"), "configmaps", "name")
	})
	return !lacksVolume && !slices.ContainsFunc(p.container.list("env"), func(e object) bool {
		return lacks(e.at("valueFrom.secretKeyRef"), "secrets", "name")
	})
}

// startContainer starts or restarts the pod's container, with the pod's address and volumes.
func (p *pod) startContainer() {
	var args []string
	for _, arg := range p.container.list("args") {
		args = append(args, arg.String())
	}
	p.process.Store(p.start(args...))
}

func (p *pod) status() string {
	phase, ready := "Running", "False"
	switch ended, err := p.process.Load().Ended(); {
	case p.spec.text("restartPolicy") == "Always" && !p.latest.Load().has("metadata.deletionTimestamp"):
		if p.probe("readinessProbe") {
			ready = "True"
		}
	case err != nil:
		phase = "Failed"
	case ended:
		phase = "Succeeded"
	}
	return fmt.Sprintf(`{"metadata": {"uid": %q}, "status": {"phase": %q, "conditions": [{"type": "Ready", "status": %q}], "podIP": %q, "podIPs": [{"ip": %[4]q}]}}`,
		p.uid, phase, ready, p.host.V4)
}

func (p *pod) probe(kind string) bool {
	for _, port := range p.container.list("ports") {
		if port.text("name") == p.container.text(kind+".httpGet.port") {
			code, _ := p.get(fmt.Sprintf("http://%s:%d%s", p.host.V4, port.number("containerPort"), p.container.text(kind+".httpGet.path")), "")
			return code == http.StatusOK
		}
	}
	return false
}

// get sends a request from within the pod's network namespace.
func (p *pod) get(url, token string) (code int, body string) {
	req := must(http.NewRequest("GET", url, nil))
	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}
	resp, err := p.client.Do(req)
	if err != nil {
		return 0, err.Error()
	}
	defer resp.Body.Close()
	data, _ := io.ReadAll(resp.Body)
	return resp.StatusCode, string(data)
}

// start runs subak in the container.
func (p *pod) start(args ...string) *rig.Process {
	env, references := []string{"KUBERNETES_SERVICE_HOST=" + apiService, "KUBERNETES_SERVICE_PORT=443"}, []string{}
	for _, e := range p.container.list("env") {
		value := cmp.Or(p.field(e.at("valueFrom")), strings.NewReplacer(references...).Replace(e.text("value")))
		if from := e.at("valueFrom.secretKeyRef"); from.has("name") {
			entry, ok := get(core(p.namespace, "secrets/"+from.text("name"))).at("data").fields()[from.text("key")]
			if !ok {
				continue
			}
			value = string(must(base64.StdEncoding.DecodeString(entry.String())))
		}
		env, references = append(env, e.text("name")+"="+value), append(references, "$("+e.text("name")+")", value)
	}
	id := func(name string) uint32 { return uint32(p.spec.number("securityContext." + name)) }
	user := &syscall.Credential{Uid: id("runAsUser"), Gid: id("runAsGroup")}
	if group := id("fsGroup"); group != 0 {
		user.Groups = []uint32{group}
	}
	path := entrypoint
	if command := p.container.list("command"); len(command) == 1 {
		path = command[0].String()
	}
	return must(processes.Start(rig.Launch{Name: p.name, Path: path, Args: args, Env: env, Start: func(cmd *exec.Cmd) error {
		cmd.Dir = "/"
		cmd.SysProcAttr.Chroot = p.root
		cmd.SysProcAttr.Credential = user
		cmd.WaitDelay = 0 // a delay would turn exit status 0 into an error on a busy machine
		return p.host.Start(cmd)
	}}))
}

// field resolves a reference of the downward API.
func (p *pod) field(from object) string {
	path := from.text("fieldRef.fieldPath")
	if key, ok := strings.CutPrefix(path, "metadata.annotations["); ok {
		return p.latest.Load().at("metadata.annotations").fields()[strings.Trim(key, "']")].String()
	}
	return map[string]string{"metadata.name": p.name, "metadata.namespace": p.namespace, "status.podIP": p.host.V4.String(), "status.hostIP": p.host.Public.String()}[path]
}

// binary returns the executable in the container's image.
func (p *pod) binary() string {
	image := p.container.text("image")
	if path, ok := p.k.images.Load(image[strings.LastIndex(image, ":")+1:]); ok {
		return fmt.Sprint(path)
	}
	return must(exec.LookPath("subak"))
}

// makeRoot creates the container's root file system. It belongs to root, so the container cannot
// write to it.
func (p *pod) makeRoot() {
	for _, dir := range []string{"/bin", "/usr/bin", "/etc", "/proc"} {
		check(os.MkdirAll(p.root+dir, 0o755))
	}
	check(os.WriteFile(p.root+entrypoint, nil, 0o755))
	check(syscall.Mount(p.binary(), p.root+entrypoint, "", syscall.MS_BIND, ""))
	check(os.Symlink(entrypoint, p.root+"/bin/ratelimit"))
	check(syscall.Mount("/proc", p.root+"/proc", "", syscall.MS_BIND, ""))
	check(os.WriteFile(p.root+"/etc/resolv.conf",
		fmt.Appendf(nil, "nameserver %s\nsearch %s.svc.cluster.local\n", p.k.network.services.V4, p.namespace), 0o644))
}

func (p *pod) syncVolumes() {
	for _, mount := range p.container.list("volumeMounts") {
		for _, volume := range p.spec.list("volumes") {
			if volume.text("name") == mount.text("name") {
				p.syncVolume(volume, p.root+mount.text("mountPath"))
			}
		}
	}
}

func (p *pod) syncVolume(v object, dir string) {
	check(os.MkdirAll(dir, 0o755))
	_, prompt := p.k.prompt.Load(p.namespace)
	started, files := p.process.Load() != nil, map[string]string{}
	switch {
	case v.has("downwardAPI"):
		for _, item := range v.list("downwardAPI.items") {
			files[item.text("path")] = p.field(item)
		}
		p.project(dir, files, v.number("downwardAPI.defaultMode"))
	case v.has("configMap") && (!started || prompt):
		for name, text := range get(core(p.namespace, "configmaps/"+v.text("configMap.name"))).at("data").fields() {
			files[name] = text.String()
		}
		p.project(dir, files, v.number("configMap.defaultMode"))
	case started:
	case v.has("secret"):
		for name, text := range get(core(p.namespace, "secrets/"+v.text("secret.secretName"))).at("data").fields() {
			files[name] = string(must(base64.StdEncoding.DecodeString(text.String())))
		}
		p.project(dir, files, v.number("secret.defaultMode"))
	case v.has("projected"):
		for _, source := range v.list("projected.sources") {
			if path := source.text("serviceAccountToken.path"); path != "" {
				files[path] = tokenOf(p.namespace, p.spec.text("serviceAccountName"), p.name)
			}
			for _, item := range source.list("configMap.items") {
				files[item.text("path")] = get(core(p.namespace, "configmaps/"+source.text("configMap.name"))).at("data").fields()[item.text("key")].String()
			}
			for _, item := range source.list("downwardAPI.items") {
				files[item.text("path")] = p.field(item)
			}
		}
		p.project(dir, files, v.number("projected.defaultMode"))
	case v.has("emptyDir"):
		check(os.Chmod(dir, 0o777))
	default:
		claim := get(core(p.namespace, "persistentvolumeclaims/"+v.text("persistentVolumeClaim.claimName")))
		disk := filepath.Join(p.k.dir, "disk-"+cmp.Or(claim.text("metadata.uid"), p.uid))
		check(os.MkdirAll(disk, 0o755))
		// The storage class "nfs" simulates storage that ignores fsGroup.
		if claim.text("spec.storageClassName") != "nfs" {
			check(os.Chown(disk, 0, p.spec.number("securityContext.fsGroup")))
			check(os.Chmod(disk, 0o775|os.ModeSetgid))
		}
		check(syscall.Mount(disk, dir, "", syscall.MS_BIND, ""))
	}
}

// tokenOf requests a service account token that is bound to the pod. It returns "" if the pod is
// already deleted.
func tokenOf(namespace, account, pod string) string {
	answer, _ := call("POST", core(namespace, "serviceaccounts/"+account+"/token"), fmt.Sprintf("spec: {boundObjectRef: {apiVersion: v1, kind: Pod, name: %s}}", pod))
	return answer.text("status.token")
}

// project writes files into a new directory and swaps the link ..data, as the kubelet does.
func (p *pod) project(dir string, files map[string]string, mode int) {
	if len(files) == 0 || maps.Equal(files, p.projected[dir]) {
		return
	}
	p.projected[dir] = files
	version := must(os.MkdirTemp(dir, ".."))
	check(os.Chmod(version, 0o755))
	for name, text := range files {
		check(os.WriteFile(filepath.Join(version, name), []byte(text), os.FileMode(mode)))
		check(os.Chown(filepath.Join(version, name), 0, p.spec.number("securityContext.fsGroup")))
		os.Symlink("..data/"+name, filepath.Join(dir, name)) // fails harmlessly if the link exists
	}
	check(os.Symlink(filepath.Base(version), dir+"/..data_tmp"))
	check(os.Rename(dir+"/..data_tmp", dir+"/..data"))
}
