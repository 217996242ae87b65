package auth

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/myelin-mqtt/myelin/internal/access/acl"
)

// parseACL translates the field acl. It refuses a rule that it cannot translate, because that rule may be a denial.
func parseACL(text json.RawMessage) (*acl.Policy, error) {
	if text == nil || string(text) == "null" {
		return nil, nil
	}
	list, err := parseObjects(text)
	if err != nil {
		return nil, err
	}
	rules := []map[string]any{}
	for i, o := range list {
		rule, err := translateRule(o)
		if err != nil {
			return nil, fmt.Errorf("rule %d %w", i+1, err)
		}
		if rule != nil {
			rules = append(rules, rule)
		}
	}
	text, _ = json.Marshal(rules) // strings always encode
	return acl.ParseGrant("service", text)
}

var (
	aclActions      = map[string]string{"publish": "publish", "pub": "publish", "subscribe": "subscribe", "sub": "subscribe", "all": "both"}
	aclPlaceholders = strings.NewReplacer("${username}", "%u", "${clientid}", "%c")
	// aclConditions limit a rule to some clients. EMQX ignores the keys that it does not know.
	aclConditions = strings.Fields("username_re clientid_re ipaddr zone zone_re listener listener_re")
)

// translateRule returns a rule of EMQX in the form of acl.ParseGrant, or nil if the rule has no topics.
func translateRule(o object) (map[string]any, error) {
	permission := o.text("permission")
	action := aclActions[o.text("action")]
	condition := slices.IndexFunc(aclConditions, func(key string) bool { return o.word(key) != "" })
	topics, err := translateTopics(o)
	switch {
	case permission != "allow" && permission != "deny":
		return nil, errors.New("needs the permission allow or deny")
	case action == "":
		return nil, errors.New("needs the action publish, subscribe or all")
	case condition >= 0:
		return nil, errors.New("has the condition " + aclConditions[condition])
	case err != nil || len(topics) == 0:
		return nil, err
	}
	rule := map[string]any{permission: action, "topics": topics}
	switch levels := qosLevels(o.word("qos")); {
	case o.word("qos") == "" || levels == "0 1 2":
	case rule["allow"] == "publish" && (levels == "0" || levels == "0 1"):
		rule["qos"] = strings.Count(levels, " ")
	default:
		return nil, errors.New("has a qos, which can only set the highest QoS of a rule that allows publishing")
	}
	switch retain := o.word("retain"); {
	case retain == "" || retain == "all" || action == "subscribe":
	case permission == "allow" && (retain == "false" || retain == "0"):
		rule["retain"] = false
	default:
		return nil, errors.New("has retain in a denial, or allows only retained messages")
	}
	return rule, nil
}

// qosLevels returns the items of a number, a list or a text with commas, sorted and separated by spaces.
func qosLevels(text string) string {
	levels := strings.FieldsFunc(text, func(r rune) bool { return r <= ' ' || strings.ContainsRune(`[",]`, r) })
	slices.Sort(levels)
	return strings.Join(slices.Compact(levels), " ")
}

func translateTopics(o object) (topics []string, _ error) {
	if o.text("topic") != "" {
		topics = []string{o.text("topic")}
	} else if err := json.Unmarshal(o["topics"], &topics); err != nil || topics == nil {
		return nil, errors.New("needs topic, or a list in topics")
	}
	for i, t := range topics {
		t, isLiteral := strings.CutPrefix(t, "eq ")
		if isLiteral && (strings.ContainsAny(t, "+#") || placeholder.MatchString(t)) {
			return nil, errors.New("has a wildcard or a placeholder after eq")
		}
		topics[i] = aclPlaceholders.Replace(t)
		if strings.Contains(t, "%u") || strings.Contains(t, "%c") || placeholder.MatchString(topics[i]) {
			return nil, errors.New("has a placeholder other than ${username} and ${clientid}")
		}
	}
	return topics, nil
}
