package web

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"

	"github.com/subak-io/subak/internal/cluster/snapshot"
	"github.com/subak-io/subak/internal/model/api"
)

const (
	// snapshotsMax is the maximum number of concurrent snapshot transfers; further requests wait.
	snapshotsMax = 2
	// stallTimeout is how long a snapshot transfer may make no progress. It replaces the server's
	// read and write timeouts, so the transfer as a whole may take any time.
	stallTimeout = 45 * time.Second
)

// Snapshots saves and restores the durable state of the cluster, as [snapshot.Service] does.
type Snapshots interface {
	Save(ctx context.Context, out io.Writer) error
	Verify(in io.Reader) (api.Snapshot, error)
	Restore(ctx context.Context, in io.Reader, o snapshot.RestoreOptions) (api.Restored, error)
}

func (s *Server) snapshotRoutes() []route {
	slots := make(chan struct{}, snapshotsMax)
	limited := func(serve http.HandlerFunc) http.HandlerFunc {
		return func(w http.ResponseWriter, r *http.Request) {
			if s.cfg.Snapshots == nil {
				fail(w, http.StatusNotFound, "this node has no snapshots")
				return
			}
			withSlot(slots, w, r, serve)
		}
	}
	return []route{
		{api.SnapshotPath, http.MethodGet, private, limited(s.serveSave)},
		{api.SnapshotVerifyPath, http.MethodPost, private, limited(s.serveVerify)},
		{api.SnapshotRestorePath, http.MethodPost, private, limited(s.serveRestore)},
	}
}

func (s *Server) serveSave(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", api.SnapshotMediaType)
	if r.Method == http.MethodHead {
		return
	}
	s.log.Info("a snapshot is asked for", "from", r.RemoteAddr)
	out := &download{w: w}
	switch err := s.cfg.Snapshots.Save(r.Context(), out); {
	case err == nil:
	case !out.begun:
		writeSnapshotResult(w, nil, err)
	default:
		s.log.Warn("the save of a snapshot was interrupted", "err", err, "from", r.RemoteAddr)
		panic(http.ErrAbortHandler) // abort the connection, or a client that does not verify the file would consider it complete
	}
}

func (s *Server) serveVerify(w http.ResponseWriter, r *http.Request) {
	body := &upload{w: w, body: r.Body}
	found, err := s.cfg.Snapshots.Verify(body)
	body.discardRest()
	writeSnapshotResult(w, found, err)
}

func (s *Server) serveRestore(w http.ResponseWriter, r *http.Request) {
	o := snapshot.RestoreOptions{OldOverrides: r.URL.Query().Get("old_overrides"), Size: r.ContentLength}
	if o.OldOverrides != "" && o.OldOverrides != api.RestoreOld && o.OldOverrides != api.SkipOld {
		fail(w, http.StatusBadRequest, "old_overrides must be restore or skip")
		return
	}
	s.log.Info("a restore is asked for", "from", r.RemoteAddr)
	body := &upload{w: w, body: r.Body}
	restored, err := s.cfg.Snapshots.Restore(r.Context(), body, o)
	body.discardRest()
	writeSnapshotResult(w, restored, err)
}

func writeSnapshotResult(w http.ResponseWriter, value any, err error) {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(writeTimeout))
	status := http.StatusServiceUnavailable
	if _, refused := errors.AsType[snapshot.Refusal](err); refused {
		status = http.StatusConflict
	} else if snapshot.IsBadFile(err) {
		status = http.StatusBadRequest
	}
	writeResult(w, value, err, status)
}

// download is a response that gets a new deadline for each write.
type download struct {
	w     http.ResponseWriter
	begun bool
}

func (d *download) Write(p []byte) (int, error) {
	control := http.NewResponseController(d.w)
	_ = control.SetWriteDeadline(time.Now().Add(stallTimeout))
	d.begun = true
	n, err := d.w.Write(p)
	if err == nil {
		err = control.Flush()
	}
	return n, err
}

// upload is a request's body that gets a new deadline for each read.
type upload struct {
	w    http.ResponseWriter
	body io.Reader
	err  error // the final read error; no deadline may be set after EOF, because its expiry would cancel the request's context
}

func (u *upload) Read(p []byte) (n int, err error) {
	if u.err == nil {
		_ = http.NewResponseController(u.w).SetReadDeadline(time.Now().Add(stallTimeout))
		n, u.err = u.body.Read(p)
	}
	return n, u.err
}

// discardRest reads the rest of the body. Otherwise the client may see a connection reset instead
// of the response.
func (u *upload) discardRest() { _, _ = io.Copy(io.Discard, u) }
