//go:build linux

package kubernetes

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// The ports of examples/orders.
const nodePort, httpPort = "7400", "8080"

const podNice = 5

// imageArgs maps each image name to the arguments with which it runs examples/orders. The short TTL makes failovers
// quick, and the short interval gives the oracle frequent log lines.
var imageArgs = map[string][]string{
	"example.com/orders:1":            {"-ttl=6s", "-interval=250ms"},
	"example.com/orders:keep-serving": {"-ttl=6s", "-interval=250ms", "-keep-serving"},
	"example.com/orders:broken":       {"-dir="},
	releasedImage:                     {"-ttl=6s", "-interval=250ms"},
}

// releasedImage runs examples/orders of the latest release.
const releasedImage = "example.com/released:1"

// These images run other programs than examples/orders. The second is built only for -lab.jobs.
const commandImage, moveImage = "example.com/raftlease:1", "example.com/move:1"

// programOf returns the executable of an image, which has the image's name.
func (c *controlPlane) programOf(image string) string {
	name, _, _ := strings.Cut(path.Base(image), ":")
	return filepath.Join(c.programDir, name)
}

type container struct {
	Name, Image string
	Args        []string
	Stdin       bool
	Ports       []struct {
		Name          string
		ContainerPort int
	}
	Env []struct {
		Name, Value string
		ValueFrom   struct{ SecretKeyRef struct{ Name, Key string } }
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct {
	HTTPGet struct {
		Path string
		Port any // a number or a name
	}
	PeriodSeconds, TimeoutSeconds, FailureThreshold int
}

func (c container) port(port any) int {
	for _, p := range c.Ports {
		if p.Name == port {
			return p.ContainerPort
		}
	}
	number, _ := port.(float64)
	return int(number)
}

// httpGet returns the body of a pod's successful response.
func httpGet(url string, timeout time.Duration) ([]byte, error) {
	client := http.Client{Timeout: timeout, Transport: &http.Transport{DisableKeepAlives: true}}
	resp, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("GET %s: %s: %s", url, resp.Status, body)
	}
	return body, err
}

// start starts the pod's next container, and first its sandbox if there is none.
func (w *worker) start() error {
	c := w.pod.Spec.Containers[0]
	if w.initializing() {
		c = w.pod.Spec.InitContainers[w.initDone]
	}
	env, err := w.environment(c)
	if err != nil {
		return err
	}
	volumes, err := w.prepareVolumes()
	if err != nil {
		return err
	}
	if w.sandbox == nil {
		w.sandbox, err = newSandbox()
		if err == nil && w.site.injectSidecar.Load() {
			err = w.sandbox.startSidecar()
		}
		if err != nil {
			return err
		}
	}
	cmd := exec.Command(lab.programOf(c.Image), slices.Concat(imageArgs[c.Image], c.Args)...)
	user := w.pod.Spec.SecurityContext
	cmd.Env, cmd.Dir = env, "/"
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: user.RunAsUser, Gid: user.RunAsGroup}}
	output, err := cmd.StdoutPipe()
	if err != nil {
		return err
	}
	cmd.Stderr = cmd.Stdout
	var stdin io.WriteCloser
	if c.Stdin {
		stdin, err = cmd.StdinPipe()
		if err != nil {
			return err
		}
	}
	err = w.sandbox.do(func() error {
		if err := unix.Unshare(unix.CLONE_NEWNS | unix.CLONE_NEWUTS); err != nil {
			return err
		}
		// A real control plane has its own CPUs. Here the pods get a lower priority, which the child inherits
		// from this thread.
		if err := unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), podNice); err != nil {
			return err
		}
		// The mount points are created in empty file systems that only this container sees.
		err := errors.Join(unix.Sethostname([]byte(w.pod.Metadata.Name)), unix.Mount("tmpfs", "/var", "tmpfs", 0, "mode=755"))
		for _, m := range c.VolumeMounts {
			if err == nil {
				err = errors.Join(os.MkdirAll(m.MountPath, 0o755), unix.Mount(volumes[m.Name], m.MountPath, "", unix.MS_BIND, ""))
			}
		}
		if err != nil {
			return err
		}
		return cmd.Start()
	})
	if err != nil {
		return err
	}
	p, name := &process{os: cmd.Process, done: make(chan struct{}), began: time.Now()}, w.pod.Metadata.Name
	w.site.logf("pod %s starts on %s at %s", name, w.machine.name, w.sandbox.ip)
	go func() {
		defer close(p.done)
		w.site.readLog(name, fmt.Sprint(name, "/", p.os.Pid), output)
		p.exitErr = cmd.Wait()
		w.site.logf("pod %s has exited: %v", name, p.exitErr)
	}()
	if c.Stdin {
		w.site.kubelet.stdinByPod.Store(name, stdin)
	}
	w.process = p
	w.startCount++
	return nil
}

func (w *worker) environment(c container) ([]string, error) {
	host, port, err := net.SplitHostPort(w.site.api.listener.Addr().String())
	if err != nil {
		return nil, err
	}
	env := []string{"KUBERNETES_SERVICE_HOST=" + host, "KUBERNETES_SERVICE_PORT=" + port}
	for _, e := range c.Env {
		if ref := e.ValueFrom.SecretKeyRef; ref.Name != "" {
			var secret struct{ Data map[string][]byte }
			if err := lab.call(http.MethodGet, w.site.apiPath("secrets", ref.Name), nil, &secret); err != nil {
				return nil, err
			}
			e.Value = string(secret.Data[ref.Key])
		}
		env = append(env, e.Name+"="+e.Value)
	}
	return env, nil
}

// prepareVolumes creates the directory of each volume, and returns the directories by volume name. Like an emptyDir,
// each belongs to root and has mode 0777.
func (w *worker) prepareVolumes() (map[string]string, error) {
	dirs := map[string]string{}
	for _, v := range w.pod.Spec.Volumes {
		dir := filepath.Join(w.dir, v.Name)
		switch {
		case v.Projected != nil:
			dir = filepath.Join(w.dir, "account")
			if err := w.writeServiceAccount(); err != nil && w.startCount == 0 {
				return nil, err
			}
		case v.PersistentVolumeClaim != nil:
			var claim struct{ Metadata struct{ UID string } }
			if err := lab.call(http.MethodGet, w.site.apiPath("persistentvolumeclaims", v.PersistentVolumeClaim.ClaimName), nil, &claim); err != nil {
				return nil, err
			}
			dir = lab.statePath("claims/" + claim.Metadata.UID)
		}
		if err := errors.Join(os.MkdirAll(dir, 0o755), os.Chmod(dir, 0o777)); err != nil {
			return nil, err
		}
		dirs[v.Name] = dir
	}
	return dirs, nil
}

// writeServiceAccount writes the service account's files, with a new token that is bound to the pod.
func (w *worker) writeServiceAccount() error {
	const lifetime = 10 * time.Minute // the shortest that Kubernetes allows
	w.tokenRefreshAt = time.Now().Add(10 * time.Second)
	request := object{"spec": object{
		"expirationSeconds": lifetime.Seconds(),
		"boundObjectRef":    object{"apiVersion": "v1", "kind": "Pod", "name": w.pod.Metadata.Name, "uid": w.pod.Metadata.UID},
	}}
	var response struct{ Status struct{ Token string } }
	if err := lab.call(http.MethodPost, w.site.apiPath("serviceaccounts", w.pod.Spec.ServiceAccountName, "token"), request, &response); err != nil {
		return err
	}
	w.tokenRefreshAt = time.Now().Add(lifetime * 8 / 10)
	dir, temporary := filepath.Join(w.dir, "account"), filepath.Join(w.dir, "new")
	err := os.MkdirAll(dir, 0o755)
	for name, text := range map[string]string{"token": response.Status.Token, "ca.crt": string(lab.ca), "namespace": w.site.name} {
		err = errors.Join(err, os.WriteFile(temporary, []byte(text), 0o644), os.Rename(temporary, filepath.Join(dir, name)))
	}
	return err
}
