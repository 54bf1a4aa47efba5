//go:build slow

package proxies

import "github.com/subak-io/subak/internal/sim/rig"

// certify writes a self-signed certificate and its key, and returns their paths.
func (r *stage) certify() (certFile, keyFile string) {
	cert, key := rig.NewCertificate()
	return r.write("cert.pem", string(cert)), r.write("key.pem", string(key))
}
