package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"time"
)

// The routes of snapshots. A restore posts the file twice: see [Client.RestoreSnapshot].
const (
	SnapshotPath        = "/v1/snapshot"
	SnapshotVerifyPath  = "/v1/snapshot/verify"
	SnapshotRestorePath = "/v1/snapshot/restore"
	// SnapshotMediaType is that of the file.
	SnapshotMediaType = "application/octet-stream"
)

// What a restore may do with the overrides of a snapshot that is older than their removals are remembered.
const (
	RestoreOld = "restore"
	SkipOld    = "skip"
)

// Snapshot describes an intact snapshot file. It contains no secret.
type Snapshot struct {
	Cluster string `json:"cluster"`
	// Taken is when the save began.
	Taken time.Time `json:"taken"`
	// Node wrote the file, and Release is its version.
	Node    string `json:"node"`
	Release string `json:"release"`
	// Format is the version of the file format.
	Format int   `json:"format"`
	Bytes  int64 `json:"bytes"`
	// Checksum identifies the file. It is its last 32 bytes, in hexadecimal.
	Checksum string `json:"checksum"`
	// Complete says that Lacks is empty.
	Complete bool `json:"complete"`
	// Nodes contributed their state.
	Nodes []string       `json:"nodes"`
	Kinds []SnapshotKind `json:"kinds"`
	// Absent are the nodes that took no part. That costs nothing unless Lacks says so.
	Absent []SnapshotProblem `json:"absent,omitempty"`
	// Lacks are the kinds of which something may be missing.
	Lacks []SnapshotProblem `json:"lacks,omitempty"`
}

// SnapshotKind is how much a snapshot holds of one kind of state.
type SnapshotKind struct {
	Kind string `json:"kind"`
	// Items may include the copies that several nodes have of the same item.
	Items int64 `json:"items"`
	Bytes int64 `json:"bytes"`
}

// SnapshotProblem is something that a save or a restore could not do.
type SnapshotProblem struct {
	// Node is empty if no single node is concerned.
	Node string `json:"node,omitempty"`
	// Kind is empty if all kinds are concerned.
	Kind  string `json:"kind,omitempty"`
	Cause string `json:"cause"`
}

// Restored is the result of a restore.
type Restored struct {
	Snapshot Snapshot `json:"snapshot"`
	// Complete says that Missed is empty.
	Complete bool `json:"complete"`
	// Nodes have merged everything, and have saved it if they have a data directory.
	Nodes []string `json:"nodes"`
	// Missed is what other nodes did not take. Restore again when the causes are removed.
	Missed []SnapshotProblem `json:"missed,omitempty"`
	// Repeat says that nodes started or stopped meanwhile, so that another restore may succeed at once.
	Repeat bool `json:"repeat,omitempty"`
	// Skipped are the kinds that were left out on request.
	Skipped []string `json:"skipped,omitempty"`
	// Losses are the IDs of the losses that record the time between the save and the loss of the cluster.
	Losses []string `json:"losses,omitempty"`
}

// A transfer may take any time. The client's timeout bounds only how long it may stand still.
type transfer struct {
	ctx     context.Context
	cancel  context.CancelCauseFunc
	stalled *time.Timer
	timeout time.Duration
}

func (c *Client) newTransfer(ctx context.Context) *transfer {
	t := &transfer{timeout: c.timeout}
	t.ctx, t.cancel = context.WithCancelCause(ctx)
	t.stalled = time.AfterFunc(c.timeout, func() { t.cancel(fmt.Errorf("no progress for %v", c.timeout)) })
	return t
}

func (t *transfer) end() {
	t.stalled.Stop()
	t.cancel(nil)
}

// transferBody renews a transfer's timeout whenever bytes move.
type transferBody struct {
	io.Reader
	*transfer
	size int64 // of a request's body
}

func (b *transferBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.ctx.Err() == nil {
		b.stalled.Reset(b.timeout)
	}
	return n, err
}

// download marks the errors of a response's body, so that they are not taken for the end of a file.
type download struct {
	io.Reader
	address string
}

func (d download) Read(p []byte) (int, error) {
	n, err := d.Reader.Read(p)
	if err != nil && !errors.Is(err, io.EOF) {
		err = &Unreachable{Address: d.address, Err: errors.New("the transfer broke off: " + err.Error())}
	}
	return n, err
}

// SaveSnapshot has the node gather a snapshot of the cluster, and passes the file to read as it arrives.
func (c *Client) SaveSnapshot(ctx context.Context, read func(io.Reader) error) error {
	t := c.newTransfer(ctx)
	defer t.end()
	response, err := c.send(t.ctx, http.MethodGet, SnapshotPath, nil, nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return &Refused{c.address, response.StatusCode, message(response.Body)}
	}
	return read(download{&transferBody{Reader: response.Body, transfer: t}, c.address})
}

// VerifySnapshot has the node check a file of size bytes. It changes nothing.
func (c *Client) VerifySnapshot(ctx context.Context, file io.Reader, size int64) (s Snapshot, err error) {
	err = c.upload(ctx, SnapshotVerifyPath, nil, &transferBody{Reader: file, size: size}, &s)
	return s, err
}

// RestoreSnapshot merges a file into the cluster. The same node must have verified it just before.
// oldOverrides is RestoreOld, SkipOld or empty.
func (c *Client) RestoreSnapshot(ctx context.Context, file io.Reader, size int64, oldOverrides string) (r Restored, err error) {
	query := url.Values{}
	if oldOverrides != "" {
		query.Set("old_overrides", oldOverrides)
	}
	err = c.upload(ctx, SnapshotRestorePath, query, &transferBody{Reader: file, size: size}, &r)
	return r, err
}

func (c *Client) upload(ctx context.Context, path string, query url.Values, body *transferBody, out any) error {
	body.transfer = c.newTransfer(ctx)
	defer body.end()
	response, err := c.send(body.ctx, http.MethodPost, path, query, body)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK {
		return &Refused{c.address, response.StatusCode, message(response.Body)}
	}
	return c.decode(response.Body, out)
}
