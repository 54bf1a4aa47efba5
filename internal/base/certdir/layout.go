package certdir

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

const (
	// maxDepth is the number of levels of subdirectories that are read. Caddy's layout needs all three.
	maxDepth = 3
	// maxEntries bounds the work of a scan, also if symbolic links form a loop.
	maxEntries = 500_000
)

var errTooLarge = fmt.Errorf("the directory has more than %d entries", maxEntries)

// listing is the result of walking the directory.
type listing struct {
	keys       map[string]string // maps the path of each certificate to that of its key, which may be the same
	unreadable map[string]error  // by the path of a subdirectory
	entries    int
}

// add lists a directory and its subdirectories. It follows symbolic links, and skips names that begin
// with a dot, under which Kubernetes keeps the versions of a Secret.
func (l *listing) add(dir string, depth int) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	if l.entries += len(entries); l.entries > maxEntries {
		return errTooLarge
	}
	has := func(name string) bool {
		_, ok := slices.BinarySearchFunc(entries, name, func(e fs.DirEntry, name string) int { return strings.Compare(e.Name(), name) })
		return ok
	}
	if has("live") && has("archive") { // certbot's own directory, whose archive has every former certificate
		return l.add(filepath.Join(dir, "live"), depth)
	}
	for _, e := range entries {
		switch name := e.Name(); {
		case name[0] == '.', !e.IsDir() && (isKey(name) || isPartOfFullChain(name, has)):
		case !e.IsDir() && isCertificate(name):
			l.keys[filepath.Join(dir, name)] = filepath.Join(dir, keyOf(name, filepath.Base(dir), has))
		case depth < maxDepth && isDir(dir, e):
			sub := filepath.Join(dir, name)
			if err := l.add(sub, depth+1); errors.Is(err, errTooLarge) {
				return err
			} else if err != nil {
				l.unreadable[sub] = err
			}
		}
	}
	return nil
}

// hides reports whether a file is in a subdirectory that could not be read.
func (l *listing) hides(file string) bool {
	for range maxDepth + 1 {
		if file = filepath.Dir(file); l.unreadable[file] != nil {
			return true
		}
	}
	return false
}

func isDir(parent string, e fs.DirEntry) bool {
	if e.Type()&fs.ModeSymlink == 0 {
		return e.IsDir()
	}
	info, err := os.Stat(filepath.Join(parent, e.Name()))
	return err == nil && info.IsDir()
}

func isCertificate(name string) bool {
	return slices.Contains([]string{".pem", ".crt", ".cer", ".rsa", ".ecdsa", ".ca-bundle", ".issuer"}, strings.ToLower(filepath.Ext(name)))
}

func isKey(name string) bool {
	return name == "privkey.pem" || name == "key.pem" || strings.HasSuffix(name, ".key") || strings.HasSuffix(name, "-key.pem") || strings.HasSuffix(name, ".key.pem")
}

// isPartOfFullChain reports whether a file is the certificate without its chain, or the chain alone,
// which certbot and acme.sh save beside the complete file.
func isPartOfFullChain(name string, has func(string) bool) bool {
	switch {
	case name == "cert.pem" || name == "chain.pem": // certbot
		return has("fullchain.pem")
	case strings.HasSuffix(name, ".cer") && name != "fullchain.cer": // acme.sh
		return has("fullchain.cer")
	}
	return false
}

// keyOf returns the name of the file with a certificate's key. Without a separate file, the key must
// be in the certificate's own.
func keyOf(name, dirName string, has func(string) bool) string {
	stem := strings.TrimSuffix(name, filepath.Ext(name))
	candidates := []string{name + ".key", stem + ".key", stem + "-key.pem", stem + ".key.pem"}
	if stem == "fullchain" || stem == "cert" || stem == "certificate" {
		candidates = append(candidates, "privkey.pem", "key.pem", strings.TrimSuffix(dirName, "_ecc")+".key", "private.key")
	}
	if i := slices.IndexFunc(candidates, has); i >= 0 {
		return candidates[i]
	}
	return name
}
