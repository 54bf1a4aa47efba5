//go:build sdks

package sdks

import (
	"fmt"
	"net/http"
	"os"
	"strings"

	"github.com/subak-io/subak/internal/admin/scaffold"
	"github.com/subak-io/subak/internal/sim/rig"
)

func useOwnFiles(m *team) {
	var files []string
	for range 4 {
		content := `{"id":"file-OnlyTextThatLooksLikeAnID"}` + "\n" + m.prompt(10)
		id := m.newFile(content)
		for range allNodes {
			if got, text := idOf(m.do(m.describeFile, id)), m.do(m.downloadFile, id); got != id || text != content {
				m.t.Errorf("file %s has the ID %s and the content %q", id, got, text)
			}
		}
		files = append(files, id)
	}
	m.must(m.apis[0].create(m.questionAbout(files...)))
	m.do("files.delete", files[0])
	if r := m.try(invoke(m.describeFile, files[0])); r.Status != http.StatusNotFound {
		m.t.Errorf("a deleted file: %+v", r)
	}
	m.paysTheInvoice()
}

func touchOthersObjects(owner *team) {
	m := owner.newTeam(owner.t)
	api := m.apis[0]
	refuseAll := func(attempts ...invocation) {
		m.t.Helper()
		for _, attempt := range attempts {
			m.refused(attempt)
		}
	}
	// Each attempt uses the ID that the owner has received, and then the provider's.
	both := func(id, prefix string) []string { return []string{id, m.mock.newestID(prefix)} }

	refuseAll(append(m.accountWide, invoke("files.list"), invoke(m.batches+".list"), invoke("files.list", object{}, underRule("allow")))...)
	var spentByOther float64
	own, files := m.newFile("mine"), both(owner.newFile("private"), m.filePrefix)
	for _, id := range files {
		refuseAll(invoke(m.describeFile, id), invoke(m.downloadFile, id), api.create(m.questionAbout(id)), api.stream(m.questionAbout(own, id)),
			m.submit(m.question(nil), m.questionAbout(id)), api.create(m.questionAbout(id), underRule("allow")), invoke("files.delete", id))
	}
	batches := both(idOf(owner.must(owner.prepareBatch(owner.question(nil)))), m.batchPrefix)
	m.mock.finishWork()
	for _, id := range batches {
		refuseAll(invoke(m.batches+".retrieve", id), invoke(m.batches+".cancel", id))
		if m.sdk == "anthropic" {
			refuseAll(invoke("get", "/v1/messages/batches/"+id+"/results"), invoke("messages.batches.delete", id))
		}
	}
	if m.sdk == "openai" {
		for _, id := range both(at[string](owner.do("batches.retrieve", batches[0]), "output_file_id"), "file-") {
			refuseAll(invoke("files.content", id), batchFromFile(id))
		}
		response := owner.must(api.stream(owner.question(nil)))
		responses, before := both(idOf(response), "resp_"), m.invoice()
		for _, id := range both(at[string](response, "output.0.id"), "msg_") {
			refuseAll(api.create(api.body(object{"type": "item_reference", "id": id})), api.create(api.body(object{"id": id})))
			m.must(api.create(api.body(object{"id": id, "role": "assistant", "content": "mine"})))
			if sent := m.mock.seen().lastBody; strings.Contains(sent, "msg_") {
				m.t.Errorf("the provider has received %s", sent)
			}
		}
		spentByOther = m.invoice() - before
		for _, id := range responses {
			refuseAll(invoke("responses.retrieve", id), invoke("responses.inputItems.list", id), invoke("responses.cancel", id),
				api.create(m.question(object{"previous_response_id": id})), invoke("responses.delete", id))
		}
		for _, id := range both(idOf(owner.do("conversations.create")), "conv_") {
			refuseAll(invoke("conversations.items.list", id), api.create(m.question(object{"conversation": id})),
				api.create(m.question(object{"conversation": object{"id": id}})), invoke("conversations.delete", id))
		}
	}
	if owner.do(m.downloadFile, files[0]) != "private" || owner.countResults(batches[0]) != 1 || m.do(m.downloadFile, own) != "mine" {
		m.t.Error("the objects have changed")
	}
	owner.began.invoice += spentByOther
	owner.paysTheInvoice()
}

// onBothDeployments repeats a step, which makes completions, until each deployment has served one.
func (m *team) onBothDeployments(step func(i int)) {
	m.t.Helper()
	before := m.mock.seen().served
	for i := range 60 {
		step(i)
		if now := m.mock.seen().served; i > 0 && now[0] > before[0] && now[1] > before[1] {
			return
		}
	}
	m.t.Fatal("one deployment serves all calls")
}

func followUp(m *team) {
	for deployment := range m.mock.deployments {
		continueStoredResponses(m.teamAt(m.t, deployment))
	}
}

func continueStoredResponses(m *team) {
	api := m.apis[0]
	for i := range 2 {
		response := m.must(api.alternate(i, m.question(nil)))
		for turn := range 4 {
			previous := idOf(response)
			response = m.must(api.alternate(turn, m.question(object{"previous_response_id": previous})))
			if got := at[string](response, "previous_response_id"); got != previous {
				m.t.Errorf("the response to %s follows %s", previous, got)
			}
		}
		item := at[object](m.do("responses.retrieve", idOf(response)), "output.0")
		m.must(api.create(api.body(user(m.prompt(10)), item, user("go on"))))
		m.must(api.create(api.body(object{"type": "item_reference", "id": idOf(item)}, user("go on"))))
		m.must(api.create(with(m.questionAbout(m.newFile("notes")), object{"previous_response_id": idOf(response)})))
		m.do("responses.delete", idOf(response))
	}
	conversation := idOf(m.do("conversations.create"))
	m.do("conversations.items.create", conversation, object{"items": list{user("Hello")}})
	for turn := range 4 {
		if got := at[string](m.must(api.alternate(turn, m.question(object{"conversation": conversation}))), "conversation.id"); got != conversation {
			m.t.Errorf("a response in %s names %s", conversation, got)
		}
	}
	m.paysTheInvoice()
}

func shortenIDs(m *team) {
	api, items := m.apis[0], list{user(m.prompt(10))}
	for turn := range 4 {
		item := at[object](m.must(api.alternate(turn, with(api.body(items...), m.stateless))), "output.0")
		item["id"] = []string{idOf(item)[:64], fmt.Sprint("msg_hash", turn)}[turn%2]
		items = append(items, item, user("go on"))
	}
	m.paysTheInvoice()
}

func followCitation(m *team) {
	api, question := m.apis[0], m.questionAbout(m.newFile("cited"))
	content := at[list](m.must(api.create(question)), "content")
	if got := m.do(m.downloadFile, at[string](content, "0.citations.0.file_id")); got != "cited" {
		m.t.Errorf("the cited file has %q", got)
	}
	m.must(api.create(api.body(append(at[list](question, "messages"), object{"role": "assistant", "content": content}, user("go on"))...)))
	m.paysTheInvoice()
}

func converse(m *team) {
	for _, api := range m.apis {
		m.onBothDeployments(func(int) {
			before, messages := m.mock.seen().served, list{user(m.prompt(5000))}
			for turn := range 6 {
				text := at[string](m.must(api.alternate(turn, with(api.body(messages...), m.caching, m.stateless))), api.text)
				messages = append(messages, object{"role": "assistant", "content": text}, user(m.prompt(200)))
			}
			if now := m.mock.seen().served; now[0] > before[0] && now[1] > before[1] {
				m.t.Fatalf("%s: the deployments have served %d and %d turns", api.resource, now[0]-before[0], now[1]-before[1])
			}
		})
	}
	m.paysTheInvoice()
	m.awaitBill("cached tokens", func(b bill) bool { return strings.Contains(b.lines, "cached_input") })
}

func rotateAndRestore(m *team) {
	m = m.teamAt(m.t, 1)
	other, batch := m.newTeam(m.t), idOf(m.must(m.prepareBatch(m.question(nil))))
	m.mock.finishWork()
	reads := []invocation{invoke(m.downloadFile, m.newFile("kept")), invoke(m.batches+".retrieve", batch)}
	if m.sdk == "openai" {
		reads = append(reads, invoke("responses.retrieve", idOf(m.do("responses.create", m.question(nil)))))
	}
	check := func(when string) {
		m.t.Log(when)
		for _, read := range reads {
			for range allNodes {
				m.must(read)
				other.refused(read)
			}
		}
		m.countResults(batch)
		m.paysTheInvoice()
	}
	check("with the first keys")

	gossipKey := rig.NewKey() + "\n"
	m.edit(scaffold.KeyFile, func(old string) string { return gossipKey + old })
	m.reload()
	m.eventually(func() (bool, string) {
		out := m.operate("members")
		return strings.Contains(out, "the same at all nodes"), out
	})
	m.write(scaffold.KeyFile, gossipKey)
	m.issueTeamKeys()
	m.issueProviderKey()
	m.reload()
	for node := range allNodes { // nodes poll the teams' file
		m.eventually(func() (bool, string) { return m.used(node, m.name) != nil, "the team's new key is unknown" })
	}
	check("with new keys for gossip, the teams and a deployment")

	m.operate("snapshot", "save", "backup.snap")
	m.replaceNodes()
	reads = append(reads, invoke(m.downloadFile, m.newFile("from before the restore")))
	m.operate("snapshot", "restore", "backup.snap")
	check("in a new cluster")
	for name, owed := range m.owed {
		m.eventually(func() (bool, string) {
			b := m.billOf(name)
			return sameAmount(b.usd, owed), fmt.Sprintf("%s owes $%.6f, and is billed %s", name, owed, b.lines)
		})
	}
}

// operate runs a subak command against the first node.
func (m *team) operate(args ...string) string {
	m.t.Helper()
	out, err := m.subak(append(args, "-c", "n1.yaml")...)
	if err != nil {
		m.t.Fatalf("subak %v: %v\n%s", args, err, out)
	}
	return out
}

// replaceNodes kills the nodes, and starts a new cluster with empty disks and another gossip key.
func (m *team) replaceNodes() {
	for _, node := range m.nodes {
		node.Kill()
		node.Wait()
	}
	m.nodes = nil
	if err := os.RemoveAll(m.machine.Path(scaffold.DataDir)); err != nil {
		m.t.Fatal(err)
	}
	m.write(scaffold.KeyFile, rig.NewKey()+"\n")
	m.startCounting()
}
