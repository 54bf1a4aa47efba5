// Package witness is a small Kubernetes API client. Nodes that have lost their majority use it to
// find out which pods of their cluster may still be running.
//
// It also stores one opaque record there, which is changed by compare-and-swap. Package lineage
// decides what the record contains, and how to act on the list of pods.
//
// The record is in a ConfigMap that the Helm chart creates, next to the label selector of the
// cluster's pods (witness.go). The service account needs get and patch on that ConfigMap, and list
// on pods. These reads are consistent: none may be served from a stale cache.
//
// A Secret of the same name holds a snapshot of the cluster's durable state, and a second entry of
// the ConfigMap records what the Secret should contain (secret.go). The account needs get and patch
// on that Secret too.
//
// A Helm upgrade that replaces objects empties both. So at each upgrade, the chart writes a summary of
// that second entry to the entry "expected", from which the next pods detect the loss.
//
// Independently of the witness, a `subak ratelimit` replica uses [Client.Siblings] to discover its
// peers (siblings.go).
//
// A [Client] is safe for concurrent use.
package witness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

const (
	// RecordMax is the size of the largest record in bytes. A ConfigMap holds 1 MiB.
	RecordMax = 900 << 10

	podsPerPage = 250
	pagesMax    = 80 // enough pages for twice as many pods as the largest roster has nodes

	// mayRun is the field selector for pods that are scheduled and have not finished permanently.
	// It includes terminating pods, and pods whose container has exited, because the kubelet may
	// have restarted the container since its last report.
	mayRun = "spec.nodeName!=,status.phase!=Succeeded,status.phase!=Failed"
)

// ErrChanged is returned by [Client.Swap] if the object is no longer of the given version.
var ErrChanged = errors.New("the witness has changed since it was read")

// State is the result of reading the witness.
type State struct {
	// Version is the ConfigMap's resource version. It also changes when Helm or a person edits the
	// ConfigMap.
	Version string
	// Record is nil if none was saved.
	Record []byte
	// Emptied is set if there is no record, although the last Helm upgrade found one.
	Emptied bool
	// Pods are the sorted names of the pods that may be running a node, the caller's included.
	Pods []string
}

// ObjectName returns the name of a cluster's witness ConfigMap. The Helm chart computes the same
// name.
func ObjectName(cluster string) string {
	return strings.Map(func(r rune) rune {
		isLetter := r >= 'a' && r <= 'z'
		isDigit := r >= '0' && r <= '9'
		if isLetter || isDigit {
			return r
		}
		return '-'
	}, strings.ToLower(cluster)) + "-witness"
}

type metadata struct {
	Name     string `json:"name,omitempty"`
	Version  string `json:"resourceVersion,omitempty"`
	Continue string `json:"continue,omitempty"`
}

type configMap struct {
	Metadata metadata `json:"metadata"`
	Data     struct {
		Selector string `json:"selector"`
		Expected string `json:"expected,omitempty"`
	} `json:"data,omitzero"`
	BinaryData struct {
		Record []byte `json:"record"`
	} `json:"binaryData"`
}

func (m *configMap) state() State {
	s := State{Version: m.Metadata.Version}
	if len(m.BinaryData.Record) > 0 {
		s.Record = m.BinaryData.Record
	}
	s.Emptied = s.Record == nil && m.Data.Expected != ""
	return s
}

// ReadWithPods reads the ConfigMap and then lists the pods. With this order, no pod that has
// written the ConfigMap goes unnoticed. A pod that wrote before the read is either in the list or
// has ended. A pod that writes after the read makes the caller's next [Client.Swap] fail.
func (c *Client) ReadWithPods(ctx context.Context) (State, error) {
	m, err := c.get(ctx)
	if err != nil {
		return State{}, err
	}
	selector := strings.TrimSpace(m.Data.Selector)
	if selector == "" {
		return State{}, fmt.Errorf("%s has no entry selector; fix: set it to the labels of this cluster's pods, such as app=subak", c.object())
	}
	s := m.state()
	if s.Pods, err = c.list(ctx, selector); err != nil {
		return State{}, err
	}
	// With a selector that matches nothing, every pod would assume that it is the only one.
	if !slices.Contains(s.Pods, c.pod) {
		return State{}, fmt.Errorf("this pod, %s, is not among the running pods with the labels %s; fix: correct the entry selector of %s", c.pod, selector, c.object())
	}
	return s, nil
}

// Read is [Client.ReadWithPods] without the pods, for a caller that only saves the record.
func (c *Client) Read(ctx context.Context) (State, error) {
	m, err := c.get(ctx)
	if err != nil {
		return State{}, err
	}
	return m.state(), nil
}

// Swap replaces the record if the ConfigMap still has the given version. Writing an unchanged
// record succeeds and keeps the version. After any error except [ErrChanged], the record may or may
// not have been replaced.
func (c *Client) Swap(ctx context.Context, version string, record []byte) error {
	if version == "" {
		return errors.New("a swap needs the version that was read") // without a version, the server would write unconditionally
	}
	if len(record) > RecordMax {
		return fmt.Errorf("a record of %d bytes does not fit %s, which holds %d", len(record), c.object(), RecordMax)
	}
	// A patch leaves the selector and Helm's labels alone.
	patch := configMap{Metadata: metadata{Version: version}}
	patch.BinaryData.Record = record
	return c.do(ctx, call{
		verb: "patch", method: http.MethodPatch, resource: "configmaps", name: c.name,
		query: url.Values{"fieldManager": {"subak"}}, body: patch, metadataKind: "PartialObjectMetadata",
	}, &struct{}{})
}

func (c *Client) get(ctx context.Context) (*configMap, error) {
	var m configMap
	if err := c.do(ctx, call{verb: "get", method: http.MethodGet, resource: "configmaps", name: c.name}, &m); err != nil {
		return nil, err
	}
	if m.Metadata.Version == "" {
		return nil, fmt.Errorf("%s came without a version: %s is not a Kubernetes API server", c.object(), c.server)
	}
	return &m, nil
}

// list returns a consistent list of the pods, since the server serves all pages from one snapshot.
func (c *Client) list(ctx context.Context, selector string) ([]string, error) {
	query := url.Values{"labelSelector": {selector}, "fieldSelector": {mayRun}, "limit": {strconv.Itoa(podsPerPage)}}
	var names []string
	for range pagesMax {
		var page struct {
			Metadata metadata `json:"metadata"`
			Items    []struct {
				Metadata metadata `json:"metadata"`
			} `json:"items"`
		}
		if err := c.do(ctx, call{verb: "list", method: http.MethodGet, resource: "pods", query: query, metadataKind: "PartialObjectMetadataList"}, &page); err != nil {
			return nil, err
		}
		for _, item := range page.Items {
			names = append(names, item.Metadata.Name)
		}
		if page.Metadata.Continue == "" {
			slices.Sort(names)
			return names, nil
		}
		query.Set("continue", page.Metadata.Continue)
	}
	return nil, fmt.Errorf("more than %d pods have the labels %s; fix: narrow the entry selector of %s", pagesMax*podsPerPage, selector, c.object())
}

func (c *Client) object() string { return "ConfigMap " + c.namespace + "/" + c.name }
