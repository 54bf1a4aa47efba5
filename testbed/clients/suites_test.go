//go:build clients

package clients

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/subak-io/subak/testbed/fleet"
)

// suiteCommands returns the commands that run the Node.js and the Python suite of this name.
func suiteCommands(name string) [][]string {
	return [][]string{
		{"node", "--test-reporter=spec", "node/" + name + ".test.mjs"},
		{"python3", "python/test_" + name + ".py", "-v"},
	}
}

// eachSuite calls test with both commands in parallel.
func eachSuite(t *testing.T, name string, test func(t *testing.T, command []string)) {
	for _, command := range suiteCommands(name) {
		t.Run(command[0], func(t *testing.T) {
			t.Parallel()
			test(t, command)
		})
	}
}

func TestTheClientsPassTheirSuites(t *testing.T) {
	r := fleet.Rig(t)
	cert, key, socket := filepath.Join(r.Dir, "cert.pem"), filepath.Join(r.Dir, "key.pem"), filepath.Join(r.Dir, "limit.sock")
	check(t, run(t, nil, "openssl", "req", "-x509", "-newkey", "ed25519", "-noenc", "-subj", "/CN=node",
		"-addext", "subjectAltName=IP:127.0.0.1", "-out", cert, "-keyout", key))
	tokenFile, err := r.Write("token", token)
	check(t, err)
	secure := startNode(t, fmt.Sprintf(`listen: "$LISTENER", token_file: %q, tls: {cert_file: %q, key_file: %q}`, tokenFile, cert, key))
	startNode(t, fmt.Sprintf(`listen: "unix:%s"`, socket))
	c := startCluster(t)
	c.fleet.WatchPauses() // logs them after a failure
	env := []string{"NODES=" + c.addresses, "SOCKET=" + socket, "SECURE=" + secure.Listener, "CERT=" + cert, "TOKEN=" + token}
	// These suites run in turn, because their counts are exact only while no node waits for the CPU.
	for _, command := range suiteCommands("client") {
		t.Run(command[0], func(t *testing.T) { check(t, run(t, env, command...)) })
	}
}

// CLUSTER=1 spreads the operations over three nodes. That needs an idle machine, because a single
// pause of a node can change a count.
func TestTheStoresAnswerAsTheirRedisStoresDo(t *testing.T) {
	env := []string{"REDIS=" + startRedis(t)}
	if os.Getenv("CLUSTER") == "" {
		env = append(env, "NODES="+startNode(t, `listen: "$LISTENER"`).Listener)
	} else {
		env = append(env, "NODES="+startCluster(t).addresses)
	}
	eachSuite(t, "stores", func(t *testing.T, command []string) { check(t, run(t, env, command...)) })
}
