package objects

import (
	"encoding/json"
	"slices"
)

// ListsModels reports whether a successful response must pass through FilterModels. c may be nil.
func (c *Call) ListsModels() bool { return c != nil && c.Isolate && c.route.action == listModels }

// FilterModels removes the fine-tuned models that are not shared from a list of models. Nothing in
// the list says which team they belong to.
func (c *Call) FilterModels(body []byte) ([]byte, error) {
	var list map[string]json.RawMessage
	if json.Unmarshal(body, &list) != nil {
		return c.filterModelArray(body) // some compatible servers send a bare array
	}
	data, err := c.filterModelArray(list["data"])
	if list["data"] == nil || slices.Equal(data, list["data"]) {
		return body, nil
	} else if err != nil {
		return nil, err
	}
	list["data"] = data
	delete(list, "first_id")
	delete(list, "last_id")
	return json.Marshal(list)
}

func (c *Call) filterModelArray(array []byte) ([]byte, error) {
	var models []json.RawMessage
	if err := json.Unmarshal(array, &models); err != nil {
		return nil, err
	}
	kept := slices.DeleteFunc(models, func(entry json.RawMessage) bool {
		var model struct{ ID string }
		return json.Unmarshal(entry, &model) != nil || !isPublic(kindModel, model.ID) && !c.isShared(model.ID)
	})
	if len(kept) == len(models) {
		return array, nil
	}
	return json.Marshal(kept)
}
