package main

import (
	"archive/tar"
	"bytes"
	"encoding/pem"
	"errors"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/tarball"
	"golang.org/x/crypto/x509roots/fallback/bundle"
)

// writeImage writes the node image of docker/Dockerfile in the format of docker save,
// without an engine or a base image. dir is an installed tree: bin/ and share/.
func (r release) writeImage(out io.Writer, dir string) error {
	tag, err := name.NewTag("subak:" + r.version)
	if err != nil {
		return err
	}
	layer, err := r.layer(dir)
	if err != nil {
		return err
	}
	image, err := mutate.ConfigFile(empty.Image, &v1.ConfigFile{
		OS: "linux", Architecture: r.arch, Created: v1.Time{Time: r.date}, RootFS: v1.RootFS{Type: "layers"},
		Config: v1.Config{
			User:         "65532:65532",
			Entrypoint:   []string{"/usr/bin/subak"},
			Cmd:          []string{"run"},
			Env:          []string{"PATH=/usr/bin:/bin", "SUBAK_CONFIG=/etc/subak/subak.yaml", "SUBAK_CLUSTER_DATA_DIR=/var/lib/subak"},
			Volumes:      map[string]struct{}{"/var/lib/subak": {}},
			ExposedPorts: map[string]struct{}{"8080/tcp": {}, "7946/tcp": {}, "7946/udp": {}, "7947/tcp": {}},
			Healthcheck: &v1.HealthConfig{
				Test:     []string{"CMD", "/usr/bin/subak", "health", "--live"},
				Interval: 5 * time.Second, Timeout: 3 * time.Second, StartPeriod: 10 * time.Second, Retries: 3,
			},
			Labels: map[string]string{"org.opencontainers.image.version": r.version, "org.opencontainers.image.revision": r.revision},
		},
	})
	if err != nil {
		return err
	}
	if image, err = mutate.AppendLayers(image, layer); err != nil {
		return err
	}
	return tarball.Write(tag, image, out)
}

func (r release) layer(dir string) (v1.Layer, error) {
	binary, errBinary := os.ReadFile(filepath.Join(dir, "bin/subak"))
	licenses, errLicenses := os.ReadFile(filepath.Join(dir, "share/doc/subak/copyright"))
	if err := errors.Join(errBinary, errLicenses); err != nil {
		return nil, err
	}
	var files bytes.Buffer
	w := tar.NewWriter(&files)
	for _, f := range []struct {
		name  string
		mode  int64
		owner int
		data  []byte
	}{
		{"etc/ssl/certs/ca-certificates.crt", 0o644, 0, authorities()},
		{"usr/bin/subak", 0o755, 0, binary},
		{"usr/share/doc/subak/copyright", 0o644, 0, licenses},
		{"var/lib/subak/", 0o755, 65532, nil}, // a new volume inherits this owner
	} {
		header := tar.Header{Name: f.name, Mode: f.mode, Uid: f.owner, Gid: f.owner, Size: int64(len(f.data)), ModTime: r.date}
		if err := w.WriteHeader(&header); err != nil {
			return nil, err
		}
		if _, err := w.Write(f.data); err != nil {
			return nil, err
		}
	}
	link := tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/ratelimit", Linkname: "/usr/bin/subak", Mode: 0o777, ModTime: r.date}
	if err := errors.Join(w.WriteHeader(&link), w.Close()); err != nil {
		return nil, err
	}
	open := func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(files.Bytes())), nil }
	return tarball.LayerFromOpener(open, tarball.WithCompressedCaching)
}

// authorities returns Mozilla's root certificates for https backends. The build machine's
// own list would differ between machines and could contain a company's private roots.
func authorities() (all []byte) {
	for root := range bundle.Roots() {
		if root.Constraint == nil { // PEM cannot express partial trust
			all = append(all, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: root.Certificate})...)
		}
	}
	return all
}
