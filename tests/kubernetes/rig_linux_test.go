package kubernetes

import (
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/kith-go/kith/internal/testutil/process"
)

const (
	// controlAddr is the address of the API server, of DNS and of the test. Node N is 10.99.0.1N,
	// and its pods are in 10.244.N.0/24.
	controlAddr = "10.99.0.1"
	// namespace is the default of kubectl and Helm.
	namespace = "shop"

	workloadImage = "example.test/workload:1"

	// patience only ends tests that would fail anyway. It covers a ConfigMap's way to the pods.
	patience = 3 * time.Minute
)

// nodeZones are the zones of the nodes, from node 1 on. Five agents need five nodes.
var nodeZones = []string{"a", "b", "c", "a", "b"}

// rig is a Kubernetes cluster. Its processes end with the namespaces of the test.
type rig struct {
	work   string
	images []string
	nodes  map[int]*process.Process // process 1 of each
}

// startRig returns when pods can run. image is the archive of "make dist".
func startRig(t *testing.T, work, image string) *rig {
	r := &rig{work: work, nodes: make(map[int]*process.Process)}
	r.images = []string{image, r.path("pause.tar"), r.path("workload.tar"), r.path("counter.tar")}
	writeImage(t, r.images[1], "example.test/pause:1", "pause", r.path("workload"))
	writeImage(t, r.images[2], workloadImage, "observer", r.path("workload"))
	writeImage(t, r.images[3], counterImage, "-help", r.path("counter"), r.path("kith"))

	r.startControlPlane(t)
	for i := range nodeZones {
		r.powerOn(t, i+1)
	}
	r.createVolumes(t)
	createNamespace(t, namespace)

	await(t, func() error {
		out, err := try("", "kubectl", "get", "nodes")
		if strings.Count(out, " Ready ") != len(nodeZones) {
			return fmt.Errorf("the nodes are not ready: %v\n%s", err, out)
		}
		return nil
	})
	return r
}

func (r *rig) path(names ...string) string { return filepath.Join(r.work, filepath.Join(names...)) }

// start starts a program whose output goes to the log with this name.
func (r *rig) start(t *testing.T, name string, cmd *exec.Cmd) *process.Process {
	log, err := os.OpenFile(r.path(name+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	must(t, err)
	defer log.Close()

	cmd.Stdout, cmd.Stderr = log, log
	p, err := process.Launch(cmd) // it outlives the step that t may be
	must(t, err)
	return p
}

func (r *rig) startControlPlane(t *testing.T) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	must(t, err)
	keyFile, certificate, token := r.path("accounts.key"), r.path("apiserver.crt"), rand.Text()
	must(t, os.WriteFile(keyFile, pem.EncodeToMemory(&pem.Block{Type: "RSA PRIVATE KEY", Bytes: x509.MarshalPKCS1PrivateKey(key)}), 0o600))
	must(t, os.WriteFile(r.path("tokens"), []byte(token+",admin,admin,system:masters\n"), 0o600))
	must(t, os.WriteFile(r.path("kubeconfig"), fmt.Appendf(nil, `
apiVersion: v1
kind: Config
clusters: [{name: test, cluster: {server: "https://%s:6443", certificate-authority: %q}}]
users: [{name: admin, user: {token: %s}}]
contexts: [{name: test, context: {cluster: test, user: admin, namespace: %s}}]
current-context: test
`, controlAddr, certificate, token, namespace), 0o600))

	start := func(name string, args ...string) { r.start(t, name, exec.Command(name, args...)) }
	start("etcd", "--data-dir=/run/etcd")
	start("kube-apiserver",
		"--etcd-servers=http://127.0.0.1:2379",
		"--bind-address="+controlAddr,
		"--advertise-address="+controlAddr,
		"--cert-dir="+r.work,
		"--token-auth-file="+r.path("tokens"),
		"--authorization-mode=RBAC",
		"--service-account-key-file="+keyFile,
		"--service-account-signing-key-file="+keyFile,
		"--service-account-issuer=https://"+controlAddr,
		"--service-cluster-ip-range=10.96.0.0/24",
		"--kubelet-preferred-address-types=InternalIP",
		"--feature-gates=PodTopologyLabelsAdmission=true", // the default from 1.35 on
	)
	await(t, func() error {
		_, err := try("", "kubectl", "get", "--raw=/readyz")
		return err
	})

	common := []string{"--kubeconfig=" + r.path("kubeconfig"), "--leader-elect=false", "--secure-port=0"}
	start("kube-scheduler", common...)
	start("kube-controller-manager", append(common, "--root-ca-file="+certificate, "--flex-volume-plugin-dir="+r.path("plugins"))...)
	start("coredns", "-conf", "testdata/Corefile")
}

// powerOn starts a node, with the disk of its former run.
func (r *rig) powerOn(t *testing.T, number int) {
	name := fmt.Sprint("node", number)
	args := []string{strconv.Itoa(number), strconv.Itoa(len(nodeZones)), nodeZones[number-1], r.path(name)}
	node := exec.Command("testdata/node", append(args, r.images...)...)
	inNamespaces(node)
	r.nodes[number] = r.start(t, name, node)

	// The address of its link stays the same, as that of a real machine does.
	run(t, "ip", "link", "add", name, "type", "veth", "peer", "name", "eth0",
		"address", fmt.Sprint("02:00:00:00:00:0", number), "netns", strconv.Itoa(node.Process.Pid))
	run(t, "ip", "link", "set", name, "master", "bridge", "up")
	run(t, "ip", "route", "replace", fmt.Sprintf("10.244.%d.0/24", number), "via", fmt.Sprint(controlAddr, number))
}

// powerOff ends nodes without a packet that would show it.
func (r *rig) powerOff(t *testing.T, numbers ...int) {
	for _, number := range numbers {
		run(t, "ip", "link", "delete", fmt.Sprint("node", number))
	}
	for _, number := range numbers {
		r.nodes[number].Kill()
	}
}

// onNode runs a command on the node with this name.
func (r *rig) onNode(t *testing.T, name string, command ...string) {
	number, err := strconv.Atoi(strings.TrimPrefix(name, "node"))
	must(t, err)
	run(t, "nsenter", append([]string{"--all", "--target", strconv.Itoa(r.nodes[number].PID())}, command...)...)
}

// createVolumes creates volumes that are bound to a zone, as the disks of a cloud are, and one for
// all nodes. They are "local": volumes of the type hostPath ignore fsGroup.
func (r *rig) createVolumes(t *testing.T) {
	manifest := `
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: zonal, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
`
	add := func(name, class, mode, zones string) {
		must(t, os.MkdirAll(r.path("volumes", name), 0o755))
		manifest += fmt.Sprintf(`---
apiVersion: v1
kind: PersistentVolume
metadata: {name: %s}
spec:
  storageClassName: %s
  accessModes: [%s]
  capacity: {storage: 4Gi}
  local: {path: %q}
  nodeAffinity: {required: {nodeSelectorTerms: [{matchExpressions: [{key: topology.kubernetes.io/zone, operator: In, values: [%s]}]}]}}
`, name, class, mode, r.path("volumes", name), zones)
	}

	add("shared", "shared", "ReadWriteMany", "a, b, c")
	for i := range 48 {
		add(fmt.Sprint("disk-", i), "zonal", "ReadWriteOnce", nodeZones[i%3])
	}
	apply(t, manifest)
}

// createNamespace creates a namespace that admits only restricted pods.
func createNamespace(t *testing.T, name string) {
	apply(t, fmt.Sprintf(`{apiVersion: v1, kind: Namespace, metadata: {name: %s, labels: {pod-security.kubernetes.io/enforce: restricted}}}`, name))
}

func apply(t *testing.T, manifest string, flags ...string) {
	t.Helper()
	_, err := try("---\n"+manifest, "kubectl", append([]string{"apply", "--warnings-as-errors", "--filename=-"}, flags...)...)
	must(t, err)
}

// await calls check until it returns nil. Most checks start kubectl, so it does not call them often.
func await(t *testing.T, check func() error) {
	t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(time.Second) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("after %v: %v", patience, err)
		}
	}
}
