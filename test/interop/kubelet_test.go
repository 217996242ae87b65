package interop

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/myelin-mqtt/myelin/test/wait"
)

// object has those fields of all kinds of Kubernetes objects that kubelet reads.
type object struct {
	Kind     string
	Metadata struct {
		Name        string
		Annotations map[string]string
	}
	Data map[string]string
	Spec struct {
		Replicas, MaxUnavailable         int
		ServiceName, PodManagementPolicy string
		ClusterIP                        string
		PublishNotReadyAddresses         bool
		Selector                         map[string]any
		Ports                            []struct {
			Port       int
			TargetPort string
		}
		VolumeClaimTemplates []object
		Template             struct {
			Metadata struct{ Labels map[string]any }
			Spec     podSpec
		}
	}
}

type podSpec struct {
	SecurityContext struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers      []container
	Volumes         []struct {
		Name      string
		Projected struct {
			DefaultMode os.FileMode
			Sources     []struct{ ConfigMap, Secret struct{ Name string } }
		}
	}
}

type container struct {
	Command []string
	Env     []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	StartupProbe, LivenessProbe, ReadinessProbe httpProbe
	Lifecycle                                   struct {
		PreStop struct{ Exec struct{ Command []string } }
	}
	VolumeMounts []struct{ Name, MountPath string }
}

type httpProbe struct {
	HTTPGet struct{ Path, Port, Scheme string }
}

// kubelet runs the pods of the StatefulSet myelin in an isolated test. Like the image, a pod has only the program and
// no shell. Each start gives it a new network namespace with a new address.
type kubelet struct {
	t       *testing.T
	dir     string
	secrets map[string]map[string]string
	starts  int

	mu      sync.Mutex // for dialService; only the test's goroutine writes
	objects map[string]object
	pods    map[int]pod
}

type pod struct {
	daemon
	network, address string
}

func newKubelet(t *testing.T) *kubelet {
	execute(t, "mount", "-t", "tmpfs", "tmpfs", "/run") // ip keeps the names of namespaces there
	must(t, os.WriteFile("/proc/sys/net/ipv4/ip_forward", []byte("1"), 0o644))
	return &kubelet{t: t, dir: t.TempDir(), secrets: map[string]map[string]string{}, pods: map[int]pod{}}
}

func (k *kubelet) set() object          { return k.objects["StatefulSet/myelin"] }
func (k *kubelet) spec() podSpec        { return k.set().Spec.Template.Spec }
func (k *kubelet) container() container { return k.spec().Containers[0] }
func (k *kubelet) name(i int) string    { return fmt.Sprint(k.set().Metadata.Name, "-", i) }
func (k *kubelet) root(i int) string    { return filepath.Join(k.dir, k.name(i)) }

// apply starts the pods that do not run.
func (k *kubelet) apply(objects map[string]object) {
	k.mu.Lock()
	k.objects = objects
	k.mu.Unlock()
	for i := range k.set().Spec.Replicas {
		if _, runs := k.pods[i]; !runs {
			k.start(i)
		}
		if k.set().Spec.PodManagementPolicy != "Parallel" {
			k.awaitReady(i)
		}
	}
}

func (k *kubelet) start(i int) {
	k.starts++
	p := pod{network: fmt.Sprint("pod", k.starts), address: fmt.Sprintf("10.0.%d.2", k.starts)}
	for line := range strings.Lines(fmt.Sprintf(`netns add %[1]s
		link add name %[1]s up type veth peer name eth0 netns %[1]s
		address add 10.0.%[2]d.1/24 dev %[1]s
		-n %[1]s address add 10.0.%[2]d.2/24 dev eth0
		-n %[1]s link set lo up
		-n %[1]s link set eth0 up
		-n %[1]s route add default via 10.0.%[2]d.1`, p.network, k.starts)) {
		execute(k.t, strings.Fields("ip "+line)...)
	}
	k.fillRoot(i)
	k.mu.Lock()
	defer k.mu.Unlock()
	k.pods[i] = p
	k.publishNames()
	p.daemon = startDaemon(k.t, k.name(i), k.command(i, k.container().Command...))
	k.pods[i] = p
}

// fillRoot gives a pod the program and its volumes. Only those from claims keep their content.
func (k *kubelet) fillRoot(i int) {
	t, root := k.t, k.root(i)
	if os.Mkdir(root, 0o755) == nil {
		bin, err := exec.LookPath("myelin")
		must(t, err)
		execute(t, "cp", bin, root)
		execute(t, "mkdir", root+"/proc", root+"/etc")
		execute(t, "mount", "-t", "proc", "proc", root+"/proc")
		t.Cleanup(func() { _ = syscall.Unmount(root+"/proc", syscall.MNT_DETACH) })
	}
	for _, m := range k.container().VolumeMounts {
		dir := root + m.MountPath
		if !slices.ContainsFunc(k.set().Spec.VolumeClaimTemplates, func(o object) bool { return o.Metadata.Name == m.Name }) {
			must(t, os.RemoveAll(dir))
		}
		must(t, os.MkdirAll(dir, 0o755))
		k.share(dir, os.ModeSetgid|0o775)
		for _, v := range k.spec().Volumes {
			for _, s := range v.Projected.Sources {
				files := k.objects["ConfigMap/"+s.ConfigMap.Name].Data
				if s.Secret.Name != "" {
					files = k.secrets[s.Secret.Name]
				}
				for name, text := range files {
					if v.Name == m.Name {
						must(t, os.WriteFile(dir+"/"+name, []byte(text), 0o600))
						k.share(dir+"/"+name, v.Projected.DefaultMode)
					}
				}
			}
		}
	}
}

// hasUsers reports whether there are users besides root. A user namespace from isolate has none.
func hasUsers() bool {
	text, _ := os.ReadFile("/proc/self/uid_map")
	return !strings.HasSuffix(string(text), " 1\n")
}

// share gives a file to the pod's group.
func (k *kubelet) share(name string, mode os.FileMode) {
	if hasUsers() {
		must(k.t, os.Chown(name, 0, k.spec().SecurityContext.FSGroup))
	}
	must(k.t, os.Chmod(name, mode))
}

// selects reports whether a Service leads to the pods.
func (k *kubelet) selects(service object) bool {
	return maps.Equal(service.Spec.Selector, k.set().Spec.Template.Metadata.Labels)
}

// publishNames writes the host names of the headless Service into each pod's /etc/hosts.
func (k *kubelet) publishNames() {
	service := k.objects["Service/"+k.set().Spec.ServiceName]
	if service.Spec.ClusterIP != "None" || !service.Spec.PublishNotReadyAddresses || !k.selects(service) {
		k.t.Fatalf("the Service %q gives no names to pods that start", k.set().Spec.ServiceName)
	}
	hosts := "127.0.0.1 localhost\n"
	for i, p := range k.pods {
		hosts += fmt.Sprintf("%s %s.%s.%s.svc\n", p.address, k.name(i), service.Metadata.Name, namespace)
	}
	for i := range k.pods {
		must(k.t, os.WriteFile(k.root(i)+"/etc/hosts.new", []byte(hosts), 0o644))
		must(k.t, os.Rename(k.root(i)+"/etc/hosts.new", k.root(i)+"/etc/hosts"))
	}
}

// command returns a command that runs in a pod, with the variables of the image and the container.
func (k *kubelet) command(i int, args ...string) *exec.Cmd {
	prefix := []string{"netns", "exec", k.pods[i].network, "chroot"}
	if s := k.spec().SecurityContext; hasUsers() {
		prefix = append(prefix, fmt.Sprintf("--userspec=%d:%d", s.RunAsUser, s.RunAsGroup), fmt.Sprint("--groups=", s.FSGroup))
	}
	c := exec.Command("ip", slices.Concat(prefix, []string{k.root(i)}, args)...)
	dockerfile, err := os.ReadFile("../../packaging/Dockerfile")
	must(k.t, err)
	c.Env = append(strings.Fields(string(regexp.MustCompile(`(?m)^ENV (.*)`).FindSubmatch(dockerfile)[1])), "PATH="+os.Getenv("PATH"))
	var references []string
	for _, e := range k.container().Env {
		value := strings.NewReplacer(references...).Replace(e.Value)
		if e.ValueFrom.FieldRef.FieldPath == "metadata.name" {
			value = k.name(i)
		}
		c.Env = append(c.Env, e.Name+"="+value)
		references = append(references, "$("+e.Name+")", value)
	}
	return c
}

// endpoint returns the address of a pod's named port.
func (k *kubelet) endpoint(i int, port string) string {
	for _, p := range k.container().Ports {
		if p.Name == port {
			return fmt.Sprint(k.pods[i].address, ":", p.ContainerPort)
		}
	}
	return "no port " + port
}

func (k *kubelet) probe(i int, p httpProbe) bool {
	return answersOK(p.HTTPGet.Scheme + "://" + k.endpoint(i, p.HTTPGet.Port) + p.HTTPGet.Path)
}

func (k *kubelet) awaitReady(pods ...int) {
	for _, i := range pods {
		for _, p := range []httpProbe{k.container().StartupProbe, k.container().LivenessProbe, k.container().ReadinessProbe} {
			wait.Within(k.t, recovery, p.HTTPGet.Path+" of "+k.name(i), func() bool { return k.probe(i, p) })
		}
	}
}

// dialService connects to a ready pod of the Service at an address.
func (k *kubelet) dialService(ctx context.Context, address string) (net.Conn, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	name, port, _ := net.SplitHostPort(address)
	service, i := k.objects["Service/"+name], rand.N(k.set().Spec.Replicas)
	for _, p := range service.Spec.Ports {
		if _, runs := k.pods[i]; runs && fmt.Sprint(p.Port) == port && k.selects(service) && k.probe(i, k.container().ReadinessProbe) {
			return new(net.Dialer).DialContext(ctx, "tcp", k.endpoint(i, p.TargetPort))
		}
	}
	return nil, errors.New("no endpoint")
}

func (k *kubelet) preStop(i int) {
	outputOf(k.t, k.command(i, k.container().Lifecycle.PreStop.Exec.Command...))
}

// stop ends a pod, which must exit with 0, and removes its address.
func (k *kubelet) stop(i int) {
	p := k.pods[i]
	must(k.t, p.Process.Signal(syscall.SIGTERM))
	defer time.AfterFunc(2*time.Minute, func() { _ = p.Process.Kill() }).Stop()
	must(k.t, p.Wait())
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.pods, i)
	k.publishNames()
	execute(k.t, "ip", "link", "delete", p.network)
}

// deleteClaims deletes the volumes that a stopped pod has from claims.
func (k *kubelet) deleteClaims(i int) {
	for _, m := range k.container().VolumeMounts {
		if slices.ContainsFunc(k.set().Spec.VolumeClaimTemplates, func(o object) bool { return o.Metadata.Name == m.Name }) {
			must(k.t, os.RemoveAll(k.root(i)+m.MountPath))
		}
	}
}
