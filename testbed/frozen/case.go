// Package frozen tests that this tree opens the data that each release has stored.
//
// testdata has a directory for each release, in which each [Case] is two files. NAME.tar.gz has what the
// release's binary wrote, and NAME.json has requests with the responses that this data must yield. The
// responses are values that were put in, or that the release reported. They never come from this tree, so do
// not edit them to make a test pass.
//
// The tests run complete nodes in virtual time, from the moment at which the case was recorded, and on a
// network in memory. They therefore need no other binary, and depend on neither the date nor free ports.
//
// make suite NAME=upgrade RUN=TestFreeze records the cases of the last release.
//
// Its API may change at any time.
package frozen

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"time"
)

const (
	// Dir stands for the directory of a case's files in its configuration files.
	Dir = "$DIR"
	// Kubernetes is the file with the objects of the Kubernetes API. The nodes of a case that has it have no disks.
	Kubernetes = "kubernetes.json"
	// ProviderKey is the environment in which [Case.Values] are loaded.
	ProviderKey = "OPENAI_API_KEY=sk-7Kq2mZ9xW4vB8nR3tY6pL1cD5"
)

// Case is a cluster that starts from stored data, and the responses that it must give.
type Case struct {
	// Time is when the nodes start.
	Time time.Time `json:"time"`
	// Boot and Uptime are the machine's boot ID and lease clock. Without them, the machine has been rebooted.
	Boot   string        `json:"boot,omitempty"`
	Uptime time.Duration `json:"uptime,omitempty"`
	// Bootstrap is set if the nodes found a new cluster.
	Bootstrap bool `json:"bootstrap,omitempty"`
	// Lossless is set if no node may report a loss of data.
	Lossless bool `json:"lossless,omitempty"`
	// Nodes are those that start.
	Nodes []Node `json:"nodes,omitempty"`
	// Backend has the JSON that every backend returns, by the pattern of an [net/http.ServeMux].
	Backend map[string]string `json:"backend,omitempty"`
	// Values has, for each configuration file that is only loaded, the JSON that it must contain then.
	Values map[string]any `json:"values,omitempty"`
	Steps  []Step         `json:"steps,omitempty"`

	// Files has the content of the archive, by path. A node's configuration is base.yaml and NAME.yaml, and its
	// data directory is NAME.
	Files map[string][]byte `json:"-"`
}

// Node is one node of a case, with the addresses that it had.
type Node struct {
	Name     string `json:"name"`
	Gossip   string `json:"gossip"`
	Admin    string `json:"admin"`
	Listener string `json:"listener"`
	// Program is the name of the program that embeds the node, if any.
	Program string `json:"program,omitempty"`
}

// Save writes the case's two files, whose paths begin with stem.
func (c *Case) Save(stem string) error {
	var archive bytes.Buffer
	zipped, _ := gzip.NewWriterLevel(&archive, gzip.BestCompression) // the level is valid
	w := tar.NewWriter(zipped)
	for _, name := range slices.Sorted(maps.Keys(c.Files)) {
		if err := w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: int64(len(c.Files[name]))}); err != nil {
			return err
		}
		if _, err := w.Write(c.Files[name]); err != nil {
			return err
		}
	}
	text, err := c.text()
	if err := errors.Join(err, w.Close(), zipped.Close(), os.MkdirAll(filepath.Dir(stem), 0o755)); err != nil {
		return err
	}
	return errors.Join(os.WriteFile(stem+".tar.gz", archive.Bytes(), 0o644), os.WriteFile(stem+".json", text, 0o644))
}

// text returns the case as JSON, with each step on a line of its own.
func (c *Case) text() ([]byte, error) {
	text, err := json.Marshal(c)
	for _, start := range []string{`{"node":`, `"nodes":[`, `"steps":[`} {
		text = bytes.ReplaceAll(text, []byte(start), []byte("\n"+start))
	}
	return append(text, '\n'), err
}

// Load reads what [Case.Save] wrote.
func Load(stem string) (*Case, error) {
	text, textErr := os.ReadFile(stem + ".json")
	archive, archiveErr := os.ReadFile(stem + ".tar.gz")
	if err := errors.Join(textErr, archiveErr); err != nil {
		return nil, err
	}
	c, decoder := &Case{Files: map[string][]byte{}}, json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields() // or a renamed field would drop its checks
	if err := decoder.Decode(c); err != nil {
		return nil, fmt.Errorf("%s.json: %w", stem, err)
	}
	zipped, err := gzip.NewReader(bytes.NewReader(archive))
	for r := tar.NewReader(zipped); err == nil; {
		var header *tar.Header
		if header, err = r.Next(); err == nil {
			c.Files[header.Name], err = io.ReadAll(r)
		}
	}
	if !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%s.tar.gz: %w", stem, err)
	}
	return c, nil
}
