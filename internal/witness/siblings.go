package witness

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
)

type pod struct {
	Metadata struct {
		Labels map[string]string `json:"labels"`
		Owners []metadata        `json:"ownerReferences"`
	} `json:"metadata"`
	Status struct {
		IP netip.Addr `json:"podIP"`
	} `json:"status"`
}

// workload names what made the pod. It is the same for all revisions of a Deployment.
func (p *pod) workload() string {
	if len(p.Metadata.Owners) == 0 {
		return ""
	}
	return strings.TrimSuffix(p.Metadata.Owners[0].Name, "-"+p.Metadata.Labels["pod-template-hash"])
}

// selector spares the server most of a namespace. Other labels may change with every deploy.
func (p *pod) selector() string {
	for _, label := range []string{"app.kubernetes.io/name", "app"} {
		if value, ok := p.Metadata.Labels[label]; ok {
			return label + "=" + value
		}
	}
	return ""
}

// Siblings returns the addresses of the running pods of this pod's workload. The account needs only
// list on pods. The answer may come from the server's cache.
func (c *Client) Siblings(ctx context.Context) ([]netip.Addr, error) {
	own, err := c.pods(ctx, "metadata.name="+c.pod, "")
	if err != nil {
		return nil, err
	}
	if len(own) != 1 {
		return nil, fmt.Errorf("the Kubernetes API does not list this pod, %s", c.pod)
	}
	all, err := c.pods(ctx, "status.phase=Running", own[0].selector())
	var addrs []netip.Addr
	for _, p := range all {
		if p.Status.IP.IsValid() && p.workload() == own[0].workload() {
			addrs = append(addrs, p.Status.IP)
		}
	}
	return addrs, err
}

func (c *Client) pods(ctx context.Context, fields, labels string) ([]pod, error) {
	var list struct {
		Items []pod `json:"items"`
	}
	query := url.Values{"fieldSelector": {fields}, "labelSelector": {labels}, "resourceVersion": {"0"}}
	err := c.do(ctx, call{verb: "list", method: http.MethodGet, resource: "pods", query: query}, &list)
	return list.Items, err
}
