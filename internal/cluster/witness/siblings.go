package witness

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
)

type pod struct {
	Metadata struct {
		Labels  map[string]string `json:"labels"`
		Owners  []metadata        `json:"ownerReferences"`
		Deleted string            `json:"deletionTimestamp"`
	} `json:"metadata"`
	Spec struct {
		Containers []struct {
			Image string `json:"image"`
			Env   []struct {
				Name  string `json:"name"`
				Value string `json:"value"`
			} `json:"env"`
		} `json:"containers"`
	} `json:"spec"`
	Status struct {
		Phase string     `json:"phase"`
		IP    netip.Addr `json:"podIP"`
		IPs   []struct {
			IP netip.Addr `json:"ip"`
		} `json:"podIPs"`
		Conditions []condition `json:"conditions"`
	} `json:"status"`
}

type condition struct {
	Type   string `json:"type"`
	Status string `json:"status"`
}

const (
	// primary is the suffix that Flagger appends to the name and the label of its copy of a
	// Deployment.
	primary = "-primary"
	// These labels identify a Knative service and an OpenShift DeploymentConfig across revisions.
	// The label app is not enough, because each Knative revision has its own Deployment and its own
	// value of app.
	knativeLabel   = "serving.knative.dev/configuration"
	openShiftLabel = "deploymentconfig"
)

// workload returns the name of the workload, such as a Deployment, that created the pod. It is the
// same for all revisions of one service.
func (p *pod) workload() string {
	labels := p.Metadata.Labels
	for _, label := range []string{knativeLabel, openShiftLabel} {
		if name, ok := labels[label]; ok {
			return name
		}
	}
	if len(p.Metadata.Owners) == 0 {
		return ""
	}
	name := p.Metadata.Owners[0].Name
	for label, hash := range labels { // strip the revision's hash, which is in pod-template-hash or a similar label
		if shorter, ok := strings.CutSuffix(name, "-"+hash); ok && strings.HasSuffix(label, "-hash") {
			name = shorter
			break
		}
	}
	return strings.TrimSuffix(name, primary)
}

// selectors returns label selectors for pods with the same application name, so that the server
// need not list the entire namespace. Other labels are not used, since they may change with every
// deploy.
func (p *pod) selectors() []string {
	labels := p.Metadata.Labels
	if value, ok := labels[knativeLabel]; ok {
		return []string{knativeLabel + "=" + value}
	}
	for _, label := range []string{"app.kubernetes.io/name", "app"} {
		const valueMax = 63 // the API server rejects a selector with a longer label value
		value, ok := labels[label]
		switch base := strings.TrimSuffix(value, primary); {
		case base != "" && len(base+primary) <= valueMax:
			return []string{label + "=" + base, label + "=" + base + primary}
		case ok:
			return []string{label + "=" + value}
		}
	}
	return []string{""}
}

// serves reports whether the pod may be receiving traffic. It does not rely on the phase alone:
// Kubernetes marks the pods of a lost machine as not ready, and later as deleted, but their phase
// stays Running.
func (p *pod) serves() bool {
	return p.Metadata.Deleted == "" && !slices.Contains([]string{"Pending", "Succeeded", "Failed", "Unknown"}, p.Status.Phase) &&
		!slices.ContainsFunc(p.Status.Conditions, func(c condition) bool { return c.Type == "Ready" && c.Status != "True" })
}

func (p *pod) hasAddress(a netip.Addr) bool {
	for _, other := range p.Status.IPs {
		if other.IP == a {
			return true
		}
	}
	return p.Status.IP == a
}

// service returns the attributes that two workloads share if they are versions of one service:
// their images without tags or digests, and the variables and labels that would identify separate
// installations.
func (p *pod) service() (marks []string) {
	for _, c := range p.Spec.Containers {
		image, _, _ := strings.Cut(c.Image, "@")
		if colon := strings.LastIndex(image, ":"); colon > strings.LastIndex(image, "/") {
			image = image[:colon]
		}
		marks = append(marks, image)
		for _, v := range c.Env {
			identifiesInstallation := v.Name == "CACHE_KEY_PREFIX" || v.Name == "SUBAK_CLUSTER_NAME" || v.Name == "SUBAK_PEERS"
			if identifiesInstallation && v.Value != "" {
				marks = append(marks, v.Name+"="+v.Value)
			}
		}
	}
	if len(marks) == 0 {
		return nil
	}
	slices.Sort(marks)
	return append(marks, p.Metadata.Labels["app.kubernetes.io/instance"], p.Metadata.Labels["app.kubernetes.io/component"])
}

// Siblings returns the addresses of the running pods of this pod's workload. lookalikes maps the
// addresses of other pods that seem to run the same service, such as the other half of a blue-green
// pair, to the names of their workloads.
//
// The service account needs only the permission to list pods. The response may come from the API
// server's cache.
func (c *Client) Siblings(ctx context.Context) (addrs []netip.Addr, lookalikes map[netip.Addr]string, err error) {
	own, all, err := c.neighbours(ctx, "status.phase=Running")
	if err != nil {
		return nil, nil, err
	}
	workload, service := own.workload(), own.service()
	lookalikes = map[netip.Addr]string{}
	for _, p := range all {
		switch {
		case !p.Status.IP.IsValid():
		case p.workload() == workload:
			addrs = append(addrs, p.Status.IP)
		case p.serves() && service != nil && slices.Equal(p.service(), service):
			lookalikes[p.Status.IP] = p.workload()
		}
	}
	return addrs, lookalikes, nil
}

// OutOfService returns the subset of addrs whose pods are known to receive no traffic, because they
// are terminating, finished, pending or not ready.
func (c *Client) OutOfService(ctx context.Context, addrs []netip.Addr) ([]netip.Addr, error) {
	_, all, err := c.neighbours(ctx, "")
	return slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool {
		// A finished pod still lists its address, which another pod may have been given since.
		return !slices.ContainsFunc(all, func(p pod) bool { return p.hasAddress(a) }) ||
			slices.ContainsFunc(all, func(p pod) bool { return p.hasAddress(a) && p.serves() })
	}), err
}

// neighbours returns this pod, and the pods that have the same application name label and match the
// field selector.
func (c *Client) neighbours(ctx context.Context, fields string) (own *pod, all []pod, err error) {
	found, err := c.pods(ctx, "metadata.name="+c.pod, "")
	if err != nil {
		return nil, nil, err
	}
	if len(found) != 1 {
		return nil, nil, fmt.Errorf("the Kubernetes API does not list this pod, %s", c.pod)
	}
	for _, selector := range found[0].selectors() {
		some, err := c.pods(ctx, fields, selector)
		if err != nil {
			return nil, nil, err
		}
		all = append(all, some...)
	}
	return &found[0], all, nil
}

func (c *Client) pods(ctx context.Context, fields, labels string) ([]pod, error) {
	var list struct {
		Items []pod `json:"items"`
	}
	query := url.Values{"fieldSelector": {fields}, "labelSelector": {labels}, "resourceVersion": {"0"}}
	err := c.do(ctx, call{verb: "list", method: http.MethodGet, resource: "pods", query: query}, &list)
	return list.Items, err
}
