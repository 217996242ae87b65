package interop

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// releasedChart is the commit with the chart that users have installed.
const releasedChart = "a62f70ce"

// TestChartInAPIServer installs and upgrades the chart in a real API server.
func TestChartInAPIServer(t *testing.T) {
	server := startAPIServer(t)
	for name, test := range map[string]func(*testing.T, helmRelease){
		"restricted":        chartIsRestricted,
		"from the release":  chartUpgradesRelease,
		"keeps settings":    chartKeepsSettings,
		"keeps listeners":   chartKeepsListeners,
		"keeps nodes":       chartKeepsNodes,
		"scaled by kubectl": chartKeepsScaledNodes,
		"volumes grow":      chartEnlargesVolumes,
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, server.newRelease(t))
		})
	}
}

// chartIsRestricted creates pods of the template, because Pod Security refuses only pods, and no StatefulSet.
func chartIsRestricted(t *testing.T, r helmRelease) {
	for _, values := range []string{
		"replicas=1",
		"replicas=3,secret=s,init=mqtt.example.org,service.type=LoadBalancer,service.externalTrafficPolicy=Local,service.page=true",
	} {
		r.deploy(chart, values)
		if err := r.create(r.pod(), "--dry-run=server"); err != nil {
			t.Errorf("%s: got %v, want that the pod is accepted", values, err)
		}
	}
	privileged := strings.Replace(r.pod(), `"allowPrivilegeEscalation":false`, `"privileged":true`, 1)
	err := r.create(privileged, "--dry-run=server")
	if err == nil || !strings.Contains(err.Error(), `violates PodSecurity "restricted`) {
		t.Errorf("a privileged pod: got %v, want that Pod Security refuses it", err)
	}
}

// chartUpgradesRelease upgrades a cluster that the released chart has installed.
func chartUpgradesRelease(t *testing.T, r helmRelease) {
	r.deploy(packReleasedChart(t), "replicas=3,secret=s,init=mqtt.example.org")
	want := r.config()
	r.wantRefusal(3, "init=mqtt.example.org")
	r.deploy(chart, "image=newer", "--reuse-values")
	r.wantReplicas("3")
	if got := r.config(); got != want {
		t.Errorf("after the upgrade the file is %q, want %q", got, want)
	}
	must(t, r.create(r.pod(), "--dry-run=server"))
}

// packReleasedChart returns the name of an archive with the released chart.
func packReleasedChart(t *testing.T) string {
	file := filepath.Join(t.TempDir(), "myelin.tgz")
	execute(t, "git", "-C", "../..", "archive", "--prefix", "myelin/", "--output", file, releasedChart+":deploy/helm/myelin")
	return file
}

// chartKeepsListeners upgrades a release that has the earlier default listeners, without TLS, and then moves it to TLS.
func chartKeepsListeners(t *testing.T, r helmRelease) {
	r.deploy(packReleasedChart(t), "replicas=1")
	want := r.config()
	for _, flag := range []string{"--reuse-values", "--reset-values", "--reuse-values", "--reset-then-reuse-values"} {
		r.deploy(chart, "replicas=1", flag)
		if got := r.config(); got != want {
			t.Fatalf("after an upgrade with %s the file is %q, want %q", flag, got, want)
		}
	}
	if got := r.deploy(chart, "replicas=1"); !strings.Contains(got, "keeps its listeners without TLS") {
		t.Errorf("the upgrade prints %q, want a note on TLS", got)
	}
	r.deploy(chart, "config.listeners={tls://:8883,tcp://:1883}")
	if got := r.config(); !strings.Contains(got, "authority: true") {
		t.Errorf("with a TLS listener the file is %q, want the broker's CA", got)
	}
}

// chartKeepsSettings upgrades a release to a chart with another first.yaml.
func chartKeepsSettings(t *testing.T, r helmRelease) {
	newer := t.TempDir()
	must(t, os.CopyFS(newer, os.DirFS(chart)))
	must(t, os.WriteFile(filepath.Join(newer, "first.yaml"), []byte(`listeners: ["tcp://:1999"]`), 0o600))
	if got := r.deploy(newer, "init=old", "--dry-run=server"); !strings.Contains(got, "tcp://:1999") {
		t.Errorf("a new release has %q, want the file of its chart", got)
	}
	r.deploy(chart, "init=old")
	before := outputOf(t, r.command("helm", "get", "manifest", "myelin"))
	r.deploy(newer, "init=old")
	if after := outputOf(t, r.command("helm", "get", "manifest", "myelin")); after != before {
		t.Errorf("after the upgrade the objects are\n%s\nwant\n%s", after, before)
	}
	want := strings.Replace(r.config(), `["old"]`, `["new"]`, 1)
	r.deploy(newer, "init=new")
	if got := r.config(); got != want {
		t.Errorf("with another name the file is %q, want %q", got, want)
	}
}

// chartKeepsNodes checks that a cluster shrinks only by one node at a time.
func chartKeepsNodes(_ *testing.T, r helmRelease) {
	r.deploy(chart, "replicas=5,secret=s")
	r.wantRefusal(5, "secret=s")
	r.wantRefusal(5, "replicas=3,secret=s")
	r.wantReplicas("5")
	r.deploy(chart, "replicas=4,secret=s")
	r.deploy(chart, "replicas=3", "--reuse-values")
	r.wantReplicas("3")
}

// chartKeepsScaledNodes upgrades a StatefulSet whose size differs from the values of its release.
func chartKeepsScaledNodes(_ *testing.T, r helmRelease) {
	r.deploy(chart, "replicas=3,secret=s")
	r.kubectl("scale", "statefulset", "myelin", "--replicas=4")
	r.wantRefusal(4, "image=newer", "--reuse-values")
	r.deploy(chart, "replicas=4", "--reuse-values")

	r.kubectl("scale", "statefulset", "myelin", "--replicas=0")
	r.wantRefusal(4, "secret=s")
	r.deploy(chart, "image=newer", "--reuse-values", "--force-conflicts")
	r.wantReplicas("4")
}

// chartEnlargesVolumes raises storage.size. Kubernetes refuses to change the size in a StatefulSet, so the chart keeps
// it, and says how to enlarge each claim that is still small.
func chartEnlargesVolumes(t *testing.T, r helmRelease) {
	if got := r.deploy(chart, "replicas=3,secret=s,storage.size=5Gi"); strings.Contains(got, "kubectl") {
		t.Errorf("a new release prints %q, want no command", got)
	}
	const claim = `
apiVersion: v1
kind: PersistentVolumeClaim
metadata: {name: %s}
spec: {accessModes: [ReadWriteOnce], resources: {requests: {storage: %s}}}`
	must(t, r.create(fmt.Sprintf(claim, "data-myelin-0", "20Gi")))
	must(t, r.create(fmt.Sprintf(claim, "data-myelin-1", "5Gi")))
	notes := r.deploy(chart, "replicas=3,secret=s,storage.size=20Gi")
	const patch = ` --patch '{"spec":{"resources":{"requests":{"storage":"20Gi"}}}}'`
	for text, want := range map[string]bool{
		"data-myelin-0":             false,
		"pvc data-myelin-1" + patch: true,
		"pvc data-myelin-2" + patch: true,
	} {
		if strings.Contains(notes, text) != want {
			t.Errorf("the output has %s: %v, want %v\n%s", text, !want, want, notes)
		}
	}
	if got := r.field("statefulset", ".spec.volumeClaimTemplates[0].spec.resources.requests.storage"); got != "5Gi" {
		t.Errorf("the StatefulSet has volumes of %s, want 5Gi", got)
	}
}

// config returns the text of myelin.yaml.
func (r helmRelease) config() string {
	return r.kubectl("get", "configmap", "myelin", "--output", `jsonpath={.data.myelin\.yaml}`, "--allow-missing-template-keys=false")
}

// pod returns the first pod of the StatefulSet as JSON, with the volume that the controller would add.
func (r helmRelease) pod() string {
	var spec map[string]any
	must(r.t, json.Unmarshal([]byte(r.field("statefulset", ".spec.template.spec")), &spec))
	volume := json.RawMessage(`{"name": "data", "persistentVolumeClaim": {"claimName": "data-myelin-0"}}`)
	spec["volumes"] = append(spec["volumes"].([]any), volume)
	text, err := json.Marshal(spec)
	must(r.t, err)
	return fmt.Sprintf(`{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "myelin-0"}, "spec": %s}`, text)
}

func (r helmRelease) wantReplicas(want string) {
	r.t.Helper()
	if got := r.field("statefulset", ".spec.replicas"); got != want {
		r.t.Fatalf("the StatefulSet has %s replicas, want %s", got, want)
	}
}

// wantRefusal checks that an upgrade fails, and says how to keep the nodes.
func (r helmRelease) wantRefusal(nodes int, values string, flags ...string) {
	r.t.Helper()
	want := fmt.Sprint("--set replicas=", nodes)
	out, err := r.deployCommand(chart, values, flags...).CombinedOutput()
	if err == nil || !strings.Contains(string(out), want) {
		r.t.Fatalf("%s %v: got %v and %q, want an error with %q", values, flags, err, out, want)
	}
}
