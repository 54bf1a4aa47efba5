package objects

import (
	"strings"
	"testing"
)

func TestAnItemWithContentLosesAnIDThatIsNotTheTeams(t *testing.T) {
	const providers = "msg_0123456789abcdef0123456789abcdef0123456789abcdef01"
	for origin, id := range map[string]string{
		"the client's own":      "msg_0199aaaa-bbbb-7ccc-8ddd-eeeeeeeeeeee",
		"cut to 64 characters":  own("<" + providers + ">")[:64],
		"replaced by a hash":    "msg_1x9k2fq7ab3c",
		"another team's":        tagged("b", isolated, "<"+providers+">"),
		"another team's, plain": providers,
	} {
		for items, want := range map[string]string{
			`{"type":"message","id":ID,"role":"user","content":[{"file_id":"<file-1>"}]}`: `{"type":"message","role":"user","content":[{"file_id":"file-1"}]}`,
			`{ "id" : ID , "call_id":"c","output":""},{"id":"<fc_1>","arguments":"{}"}`:   `{  "call_id":"c","output":""},{"id":"fc_1","arguments":"{}"}`,
			`{"container_id":"<cntr_1>" ,"id":ID }`:                                       `{"container_id":"cntr_1" }`,
			`{"id":ID,"id":ID,"encrypted_content":"a","id":ID,"id":ID}`:                   `{"encrypted_content":"a"}`,

			`{"id":ID}`: "", `{"type":"item_reference","id":ID}`: "", `{"role":"user"},{"id":ID,"status":"completed"}`: "",
			`{"type":"reasoning","id":ID,"summary":[],"encrypted_content":null}`: "",
			`{"role":"user","id":[ID]}`: "", `{"role":"user","Id":ID}`: "", `{"approve":true,"approval_request_id":ID}`: "",
			`{"id":ID,"content":[{"file_id":"file-2"}]}`: "",
		} {
			const post = `POST /v1/responses {"input":[`
			request := post + strings.ReplaceAll(own(items), "ID", `"`+id+`"`) + `]}`
			if got, status := newCall().run(request); want == "" && status != 404 || want != "" && got != post+want+`]}` {
				t.Errorf("%s: %s\nis forwarded as %s (%d)", origin, request, got, status)
			}
		}
	}
}

func TestAnItemKeepsItsIDUnlessItIsKnownNotToBeTheTeams(t *testing.T) {
	const request = `POST /v1/responses {"input":[{"id":"<msg_1>","role":"user"}]}`
	lenient, waiting := Call{Policy: &Policy{}, Keys: testKeys}, newCall()
	if got, _ := lenient.run(bare(request)); got != bare(request) {
		t.Errorf("without isolation, the request is forwarded as %s", got)
	}
	waiting.Keys = &Keys{}
	if _, status := waiting.run(own(request)); status != 503 {
		t.Errorf("a node without the secret responds with %d", status)
	}
}
