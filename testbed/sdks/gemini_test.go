//go:build sdks

package sdks

import "testing"

func TestTeamsWithGooglesSDK(t *testing.T) {
	t.Parallel()
	c := newCluster(t, "gemini")
	t.Run("a sandbox serves only its team", func(t *testing.T) { useSandbox(c.newTeam(t)) })
	t.Run("a background interaction and its searches are billed once", func(t *testing.T) { researchInBackground(c.newTeam(t)) })
	t.Run("a live session works", func(t *testing.T) { talkLive(c.newTeam(t)) })
	t.Run("Gemini CLI finishes a tool loop", func(t *testing.T) { runGeminiCLI(c.newTeam(t)) })
	t.Run("the agents of a spent team end and show the reason", func(t *testing.T) { stopSpentAgents(c.newTeam(t)) })
}

func interaction(more object) invocation {
	return invoke("interactions.create", with(object{"model": geminiModel, "input": "Hello"}, more))
}

func useSandbox(owner *team) {
	in := func(id string) []invocation {
		return []invocation{interaction(object{"environment": id}), interaction(object{"environment": object{"type": "remote", "environment_id": id}})}
	}
	other, id := owner.newTeam(owner.t), at[string](owner.must(interaction(object{"environment": "remote"})), "environment_id")
	for _, attempt := range append(in(id), in(owner.mock.newestID("env_"))...) {
		other.refused(attempt)
	}
	for _, call := range in(id) {
		owner.must(call)
	}
	owner.must(interaction(object{"input": list{object{"type": "function_result", "call_id": "1", "result": object{"container": "web"}}}}))
	owner.paysTheInvoice()
}

func researchInBackground(m *team) {
	search := object{"tools": list{object{"type": "google_search"}}}
	m.must(interaction(search))
	id := idOf(m.must(interaction(with(search, object{"background": true}))))
	m.do("interactions.get", id)
	m.mock.finishWork()
	for range allNodes {
		m.do("interactions.get", id)
	}
	m.paysTheInvoice()
}

func talkLive(m *team) {
	for range allNodes {
		if got := at[string](m.do("talk", geminiModel, "Hello"), "serverContent.modelTurn.parts.0.text"); got != "Hello" {
			m.t.Errorf("the model says %q", got)
		}
	}
	m.paysTheInvoice()
}
