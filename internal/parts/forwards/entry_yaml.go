package forwards

import (
	"maps"
	"strings"

	"go.yaml.in/yaml/v3"
)

// asYAML formats a valid entry as a section of the configuration file. Its secrets and certificates are replaced by
// references to files.
func asYAML(e Entry) (string, error) {
	keys := keysOf(&e)
	document, err := asInFile(&e, keys)
	if err != nil {
		return "", err
	}
	list := "bridges"
	own := document
	if e.Kind == "bridge" {
		keys["password"] = "password"
		maps.Copy(document, rulesOf(&e))
	} else {
		list = "sinks"
		own = document[e.Kind].(map[string]any)
	}
	var text strings.Builder
	if e.Kind == "postgres" && (e.ServerName != "" || e.Insecure) {
		text.WriteString("# In the file, postgres has neither server_name nor insecure. Choose an sslmode in its url.\n")
		e.ServerName = ""
		e.Insecure = false
	}
	fileFor := func(what string) map[string]string { return map[string]string{"file": e.Name + "-" + what} }
	for field, value := range fieldsOf(&e) {
		switch key := strings.TrimPrefix(keys[field], e.Kind+"."); field {
		case "password", "webhook":
			own[key] = fileFor(key)
		case "ca", "cert", "key":
			own[field] = e.Name + "-" + field + ".pem"
		case "server_name", "insecure":
			own[field] = value
		}
	}
	header, _ := e.header()
	if len(header) > 0 {
		files := map[string]any{}
		for name := range header {
			files[name] = fileFor(strings.ToLower(name))
		}
		own["header"] = files
	}
	delete(document, "name")
	type named struct { // the name comes first
		Name string
		Rest map[string]any `yaml:",inline"`
	}
	encoder := yaml.NewEncoder(&text)
	encoder.SetIndent(2)
	err = encoder.Encode(map[string][]named{list: {{e.Name, document}}})
	return text.String(), err
}
