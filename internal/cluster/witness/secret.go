package witness

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
)

// The maximum sizes of the snapshot in the Secret and of the manifest in the ConfigMap, in bytes.
// The manifest shares the ConfigMap's 1 MiB with the witness record.
const (
	SnapshotMax = 1 << 20
	ManifestMax = 100 << 10
)

// ErrDenied is wrapped by the error of a call that will fail again until an operator acts: the
// object does not exist, or no Role allows the call.
var ErrDenied = errors.New("the Kubernetes API denies the call")

type denial struct{ error }

func (denial) Is(target error) bool { return target == ErrDenied }

// Entry is one key of a Kubernetes Secret or ConfigMap, whose value is replaced by
// compare-and-swap.
type Entry struct {
	client               *Client
	resource, field, key string
	maxBytes             int
}

// Snapshot returns the entry of the Secret that holds the cluster's durable state.
func (c *Client) Snapshot() Entry { return Entry{c, "secrets", "data", "snapshot.gz", SnapshotMax} }

// Manifest returns the entry of the ConfigMap that records what the Secret should contain.
func (c *Client) Manifest() Entry {
	return Entry{c, "configmaps", "binaryData", "manifest", ManifestMax}
}

// String returns the kind, namespace and name of the Kubernetes object.
func (e Entry) String() string {
	if e.resource == "secrets" {
		return "Secret " + e.client.namespace + "/" + e.client.name
	}
	return e.client.object()
}

// Read returns the version of the object, and the entry, which is empty if none was saved. In place
// of a missing manifest, it returns the chart's summary of the last one.
func (e Entry) Read(ctx context.Context) (version string, data []byte, err error) {
	var object struct {
		Metadata   metadata `json:"metadata"`
		BinaryData struct {
			Manifest []byte `json:"manifest"`
		} `json:"binaryData"`
		Data struct {
			Snapshot []byte `json:"snapshot.gz"`
			Expected string `json:"expected"`
		} `json:"data"`
	}
	if err := e.client.do(ctx, call{verb: "get", method: http.MethodGet, resource: e.resource, name: e.client.name}, &object); err != nil {
		return "", nil, err
	}
	if e.resource == "secrets" {
		return object.Metadata.Version, object.Data.Snapshot, nil
	}
	if len(object.BinaryData.Manifest) == 0 && object.Data.Expected != "" {
		return object.Metadata.Version, []byte(object.Data.Expected), nil
	}
	return object.Metadata.Version, object.BinaryData.Manifest, nil
}

// Swap replaces the entry under the rules of [Client.Swap], and returns the object's new version.
func (e Entry) Swap(ctx context.Context, version string, data []byte) (string, error) {
	if version == "" {
		return "", errors.New("a swap needs the version that was read") // without a version, the server would write unconditionally
	}
	if len(data) > e.maxBytes {
		return "", fmt.Errorf("%d bytes do not fit the entry %s of %s, which holds %d", len(data), e.key, e, e.maxBytes)
	}
	var response struct {
		Metadata metadata `json:"metadata"`
	}
	err := e.client.do(ctx, call{
		verb: "patch", method: http.MethodPatch, resource: e.resource, name: e.client.name, query: url.Values{"fieldManager": {"subak"}},
		body: map[string]any{"metadata": metadata{Version: version}, e.field: map[string][]byte{e.key: data}}, metadataKind: "PartialObjectMetadata",
	}, &response)
	return response.Metadata.Version, err
}
