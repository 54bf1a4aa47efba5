package objects

import (
	"strings"
	"testing"
)

// The requests and responses in this file follow the types of the SDK releases that
// docs/reference/teams.md names.

const (
	interaction = "POST /v1beta/interactions "
	generation  = "POST /v1beta/models/g:generateContent "
)

func TestEachReferenceInTheSDKsTypesIsChecked(t *testing.T) {
	for _, request := range []string{
		interaction + `{"environment":"<env_1>","previous_interaction_id":"<v1_a>","cached_content":"<cachedContents/1>"}`,
		interaction + `{"environment":{"type":"remote","environment_id":"<env_1>"}}`,
		interaction + `{"environment":{"env":{"metadata":{"credential":"<github>"},"A":"b"},"network":{"allowlist":[{"domain":"*","credential":"<jira>"}]}}}`,
		interaction + `{"environment":{"sources":[{"type":"gcs","source":"<gs://bucket/a>"},{"type":"skill_registry","source":"<projects/p/locations/l/skills/s>"}]}}`,
		interaction + `{"agent":"<deep-research-of-sales>","agent_config":{"model":"<tunedModels/a>"}}`,
		interaction + `{"input":[{"type":"function_result","result":[{"type":"image","uri":"<files/1>"}]},{"content":[{"uri":"<files/2>"}]}]}`,
		interaction + `{"response_format":[{"type":"video","gcs_uri":"<gs://bucket/a>"}],"generation_config":{"speech_config":[{"voice":"<voice_1>"}]}}`,
		interaction + `{"tools":[{"vertex_ai_search_config":{"engine":"<projects/p/engines/e>","datastores":["<projects/p/dataStores/d>"]}}]}`,
		generation + `{"generationConfig":{"responseFormat":[{"video":{"gcsUri":"<gs://bucket/a>"}}],"speechConfig":{"voiceConfig":{"voice":"<voice_1>"}}}}`,
		generation + `{"tools":[{"retrieval":{"vertexAiSearch":{"engine":"<projects/p/engines/e>"}}}]}`,
		generation + `{"tools":[{"retrieval":{"externalApi":{"apiAuth":{"apiKeyConfig":{"apiKeySecretVersion":"<projects/p/secrets/a/versions/1>"}}}}}]}`,
		generation + `{"tools":[{"googleMaps":{"authConfig":{"apiKeyConfig":{"apiKeySecret":"<projects/p/secrets/a/versions/1>"},` +
			`"httpBasicAuthConfig":{"credentialSecret":"<projects/p/secrets/b/versions/1>"},"oidcConfig":{"serviceAccount":"<a@example.com>"}}}}]}`,
		generation + `{"contents":[{"parts":[{"functionResponse":{"parts":[{"fileData":{"fileUri":"<files/1>"}}]}}]}]}`,
		`POST /v1/projects/p/locations/l/publishers/google/models/imagen:predict {"parameters":{"storageUri":"<gs://bucket/a>"}}`,
		`POST /v1/messages {"user_profile_id":"<uprof_1>","messages":[{"content":[{"citations":[{"file_id":"<file_1>"}]}]}]}`,
		`POST /v1/messages/batches {"requests":[{"params":{"user_profile_id":"<uprof_1>"}}]}`,
		`POST /v1/responses {"input":[{"output":[{"annotations":[{"file_id":"<file-1>","container_id":"<cntr_1>"}]}]}]}`,
		`POST /v1/audio/speech {"voice":"<voice_1>"}`,
	} {
		checkReferences(t, request)
	}
}

func TestFreeFormDataInTheSDKsTypesIsNotSearched(t *testing.T) {
	const data = `{"container":"web","conversation":"c","file_id":"f","uri":"gs://a/b","model":"ft:a","credential":"c","voice":{"id":"v"},"items":[{"batch_id":7}]}`
	for _, request := range []string{
		interaction + `{"input":[{"type":"function_result","result":DATA},{"result":[{"container":"web","file_id":"f"}]},{"arguments":DATA}]}`,
		interaction + `{"input":[{"role":"user","content":[{"result":DATA},{"annotations":[{"custom_metadata":DATA,"url":"gs://a/b"}]}]}]}`,
		interaction + `{"agent":"deep-research-pro-preview-12-2025","agent_config":{"type":"dynamic","container":"web","more":DATA},"webhook_config":{"user_metadata":DATA}}`,
		interaction + `{"agent":"antigravity-preview-09-2026","environment":{"custom_config":DATA,"env":{"credential":"a","FILE_ID":{"value":"b"}},` +
			`"network":{"allowlist":[{"transform":[{"credential":"a"}]}]},"sources":[{"source":"https://github.com/a/b"},{"source":"github.com/a/b"}]}}`,
		interaction + `{"environment":"remote","tools":[{"environment":"browser"},{"exa_ai_search_config":{"custom_config":DATA}}],"response_format":DATA}`,
		generation + `{"contents":[{"parts":[{"partMetadata":DATA,"toolResponse":{"response":DATA}}]}],"generationConfig":{"speechConfig":{"voiceConfig":{"voice":"Puck"}}}}`,
		generation + `{"tools":[{"functionDeclarations":[{"response":{"default":DATA}}]},{"exaAiSearch":{"customConfigs":DATA}}]}`,
		`POST /v1/decisions {"input":[{"content":[{"type":"input_json","data":DATA}]}],"questions":[{"instructions":[{"data":DATA}]}]}`,
		`POST /v1/responses {"client_metadata":DATA,"input":[{"agent":{"agent_name":"a"},"action":{"url":"s3://a/b"}},{"content":[{"annotations":[{"url":"s3://a/b"}]}]}]}`,
		`POST /v1/messages {"messages":[{"content":[{"trigger":DATA},{"citations":[{"url":"gs://a/b"}]},{"content":[{"tabs":[{"url":"s3://a"}],"state_changes":[{"url":"s3://a"}]}]}]}]}`,
		`POST /v1/completions {"engine":"davinci","agent":"mine"}`,
	} {
		request = strings.ReplaceAll(request, "DATA", data)
		if got, status := newCall().run(request); got != request {
			t.Errorf("%s\nis forwarded as %s (%d)", request, got, status)
		}
	}
}

func TestEachIDInTheSDKsResponsesIsTagged(t *testing.T) {
	for _, pair := range [][2]string{
		{interaction + `{"environment":"remote"}`, `{"id":"<v1_a>","environment":"remote","environment_id":"<env_1>","steps":[{"id":"x","result":{"environment_id":"x"}}]}`},
		{interaction + `{}`, "data: {\"interaction\":{\"id\":\"<v1_a>\",\"environment_id\":\"<env_1>\"}}\n\n"},
		{`GET /v1beta/interactions/<v1_a>`, `{"environment":{"environment_id":"<env_1>"},"cached_content":"<cachedContents/1>"}`},
	} {
		checkTags(t, pair[0], pair[1])
	}
}

func TestAnOperatorCanShareWhatTeamsCannotCreate(t *testing.T) {
	for path, request := range map[string]string{
		"/v1beta/agents/reviewer":                            interaction + `{"agent":"reviewer"}`,
		"/v1beta/credentials/jira":                           interaction + `{"environment":{"env":{"A":{"credential":"jira"}}}}`,
		"/v1/projects/p/locations/l/collections/c/engines/e": generation + `{"tools":[{"retrieval":{"vertexAiSearch":{"engine":"projects/p/locations/l/collections/c/engines/e"}}}]}`,
	} {
		c := newCall()
		if _, status := c.run(request); status != 404 {
			t.Errorf("%s gets %d before it is shared", request, status)
		}
		c.Share(path)
		if got, status := c.run(request); got != request {
			t.Errorf("%s\nis forwarded as %s (%d)", request, got, status)
		}
	}
}

func TestTeamsThatChooseTheSameSessionNameGetDifferentSessions(t *testing.T) {
	const name = "0199aaaa-bbbb-7ccc-8ddd-eeeeeeeeeeee"
	for _, request := range []string{
		interaction + `{"agent_config":{"session_id":"NAME"}}`,
		`POST /v1/alpha/search {"id":"NAME","model":"m","commands":{"click":[{"ref_id":"turn0search0","id":3}]}}`,
	} {
		as := func(team, name string) string {
			c := newCall()
			c.Team = team
			got, _ := c.run(strings.Replace(request, "NAME", name, 1))
			return got
		}
		first := as("a", name)
		if first == "" || strings.Contains(first, name) || first != as("a", name) || first == as("b", name) || first == as("a", name+"2") {
			t.Errorf("team a sends %s, and team b %s", first, as("b", name))
		}
		if got := as("a", "short"); got != "" {
			t.Errorf("a name that is too short to replace is forwarded as %s", got)
		}
	}
}

func TestACitedFileHasItsTag(t *testing.T) {
	const (
		request = `POST /v1/messages {"messages":[{"content":[{"source":{"file_id":"<file_1>"},"citations":{"enabled":true}}]}]}`
		block   = `{"type":"text","citations":[{"type":"page_location","file_id":"<file_1>"}]}`
	)
	checkTags(t, request, `{"content":[`+block+`,{"content":[`+block+`,{"citations":[{"file_id":"file_2"}]}]}],"incomplete_content":[`+block+`]}`)
	checkTags(t, request, `data: {"content_block":`+block+"}\n\n"+`data: {"delta":{"citation":{"file_id":"<file_1>"}}}`+"\n\n")
	checkTags(t, `GET /v1/messages/batches/<msgbatch_1>/results`, `{"result":{"message":{"content":[`+block+`]}}}`)
}

func TestALiveSessionOpensAtThePathsOfGooglesSDK(t *testing.T) {
	for _, path := range []string{
		"/ws/google.ai.generativelanguage.v1.GenerativeService.BidiGenerateContent",
		"/ws/google.ai.generativelanguage.v1beta.GenerativeService.BidiGenerateContent",
		"/ws/google.cloud.aiplatform.v1.LlmBidiService/BidiGenerateContent",
	} {
		if got, status := newCall().run("GET /" + path); got != "GET "+path {
			t.Errorf("/%s is forwarded as %s (%d)", path, got, status)
		}
	}
	for _, path := range []string{"//v1/models", "//ws/../v1/files", "///ws/google.cloud.aiplatform.v1.LlmBidiService/BidiGenerateContent"} {
		if _, status := newCall().run("GET " + path); status != 403 {
			t.Errorf("%s gets %d", path, status)
		}
	}
}
