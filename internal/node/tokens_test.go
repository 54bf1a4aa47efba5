package node

import (
	"net/http"
	"os"
	"testing"
)

func TestCommentingOutTheOnlyTokenRevokesItAndOpensNothing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		const admin, caller = "k3v9Jd81hQw0Lc6TnR4y", "p7q2Jd81hQw0Lc6TnR4y"
		dir := t.TempDir()
		save := func(prefix string) {
			os.WriteFile(dir+"/admin", []byte(prefix+admin), 0o600)
			os.WriteFile(dir+"/api", []byte(prefix+caller), 0o600)
		}
		save("")
		file := singleWith(", token_file: "+dir+"/admin", "limit_api: {listen: '127.0.0.1:0', token_file: "+dir+"/api}")
		a := beginText(t, setup{name: "a"}, file)
		tokens := map[string]string{a.apiURL("limit"): caller, "http://" + a.node.web.Addr() + "/v1/keys/block": admin}
		refuses := func(url, token string) bool { return postJSON(t, url, token, "{}").status == http.StatusUnauthorized }

		save("#")
		a.reload(file)
		for url, token := range tokens {
			for _, sent := range []string{token, "#" + token, ""} {
				if !refuses(url, sent) {
					t.Errorf("%s accepts %q", url, sent)
				}
			}
		}
		save("")
		a.reload(file)
		for url, token := range tokens {
			if refuses(url, token) {
				t.Errorf("%s refuses its restored token", url)
			}
		}
	})
}
