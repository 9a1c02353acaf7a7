// Package browser drives Chromium in tests. It speaks the DevTools protocol over a pipe, so it
// needs neither a driver program nor a port.
package browser

import (
	"bufio"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/cairndb/cairn/tools/testnode"
)

// replyTimeout limits the wait for a reply from the browser.
const replyTimeout = 30 * time.Second

// Page is a page in a dedicated browser process.
type Page struct {
	t       testing.TB
	cmd     *exec.Cmd
	to      *os.File
	session string

	mu      sync.Mutex
	last    int
	waiting map[int]chan message
	log     []string // errors reported by the page
}

type message struct {
	ID     int             `json:"id"`
	Method string          `json:"method"`
	Params json.RawMessage `json:"params"`
	Result json.RawMessage `json:"result"`
	Error  *struct {
		Message string `json:"message"`
	} `json:"error"`
}

// Open starts a browser with an empty page and closes it when the test ends. If no browser is
// installed, the test is skipped.
func Open(t testing.TB, width, height int) *Page {
	t.Helper()
	path := findBrowser(t)
	in, to, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	from, out, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	p := &Page{t: t, to: to, waiting: map[int]chan message{}}
	p.cmd = exec.Command(path, "--headless=new", "--remote-debugging-pipe", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage", "--no-first-run",
		"--disable-background-networking", "--disable-component-update", "--disable-extensions", "--disable-sync", "--force-color-profile=srgb",
		"--user-data-dir="+t.TempDir(), "about:blank")
	p.cmd.ExtraFiles = []*os.File{in, out} // the browser expects descriptors 3 and 4
	testnode.DieWithParent(p.cmd)
	if err := p.cmd.Start(); err != nil {
		t.Fatal(err)
	}
	_, _ = in.Close(), out.Close()
	ended := make(chan struct{})
	go func() { p.readLoop(from); close(ended) }()
	t.Cleanup(func() {
		p.send("Browser.close", nil)
		select {
		case <-ended:
		case <-time.After(replyTimeout):
			_ = p.cmd.Process.Kill()
		}
		_ = p.cmd.Wait()
		_, _ = to.Close(), from.Close()
	})
	var target struct{ TargetID, SessionID string }
	p.do("Target.createTarget", map[string]any{"url": "about:blank"}, &target)
	p.do("Target.attachToTarget", map[string]any{"targetId": target.TargetID, "flatten": true}, &target)
	p.session = target.SessionID
	for _, part := range []string{"Page.enable", "Runtime.enable", "Log.enable"} {
		p.do(part, nil, nil)
	}
	p.Resize(width, height, false)
	return p
}

// findBrowser returns the path of the installed browser.
func findBrowser(t testing.TB) string {
	t.Helper()
	for _, name := range []string{"chromium", "google-chrome"} {
		if path, err := exec.LookPath(name); err == nil {
			return path
		}
	}
	testnode.Missing(t, "neither chromium nor google-chrome is installed")
	return ""
}

// readLoop dispatches messages from the browser until it exits.
func (p *Page) readLoop(from *os.File) {
	r := bufio.NewReader(from)
	for {
		line, err := r.ReadBytes(0)
		if err != nil {
			return
		}
		var m message
		if json.Unmarshal(line[:len(line)-1], &m) != nil {
			continue
		}
		p.mu.Lock()
		if m.Method == "Runtime.exceptionThrown" || m.Method == "Log.entryAdded" {
			p.log = append(p.log, string(m.Params))
		}
		if c := p.waiting[m.ID]; c != nil {
			delete(p.waiting, m.ID)
			c <- m
		}
		p.mu.Unlock()
	}
}

func (p *Page) send(method string, params any) chan message {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last++
	c := make(chan message, 1)
	p.waiting[p.last] = c
	request := map[string]any{"id": p.last, "method": method, "params": params}
	if p.session != "" && method != "Browser.close" {
		request["sessionId"] = p.session
	}
	line, err := json.Marshal(request)
	if err == nil {
		_, err = p.to.Write(append(line, 0))
	}
	if err != nil {
		p.t.Errorf("%s: %v", method, err)
	}
	return c
}

func (p *Page) do(method string, params, result any) {
	p.t.Helper()
	select {
	case m := <-p.send(method, params):
		if m.Error != nil {
			p.t.Fatalf("%s: %s", method, m.Error.Message)
		}
		if result != nil {
			if err := json.Unmarshal(m.Result, result); err != nil {
				p.t.Fatalf("%s: %v", method, err)
			}
		}
	case <-time.After(replyTimeout):
		p.t.Fatalf("%s: timed out waiting for the browser", method)
	}
}

// Go navigates to url.
func (p *Page) Go(url string) {
	p.t.Helper()
	p.do("Page.navigate", map[string]any{"url": url}, nil)
}

// Eval runs JavaScript in the page, which may return a promise, and returns its value as text.
func (p *Page) Eval(script string) string {
	p.t.Helper()
	var out struct {
		Result struct {
			Value any
		}
		ExceptionDetails *struct {
			Exception struct{ Description string }
		}
	}
	p.do("Runtime.evaluate", map[string]any{"expression": script, "awaitPromise": true, "returnByValue": true, "userGesture": true}, &out)
	if out.ExceptionDetails != nil {
		return "(error) " + out.ExceptionDetails.Exception.Description
	}
	return fmt.Sprint(out.Result.Value)
}

// Type types text into the focused element.
func (p *Page) Type(text string) {
	p.t.Helper()
	p.do("Input.insertText", map[string]any{"text": text}, nil)
}

// Press presses a key, such as Enter.
func (p *Page) Press(key string, code int) {
	p.t.Helper()
	text := map[string]string{"Enter": "\r"}[key]
	for _, kind := range []string{"keyDown", "keyUp"} {
		p.do("Input.dispatchKeyEvent", map[string]any{"type": kind, "key": key, "code": key, "windowsVirtualKeyCode": code, "text": text}, nil)
	}
}

// Drag drags the mouse across the element that matches selector. from and to are fractions of the
// element's width.
func (p *Page) Drag(selector string, from, to float64) {
	p.t.Helper()
	var box struct{ X, Y, Width, Height float64 }
	text := p.Eval(fmt.Sprintf(`{ const e = document.querySelector(%q); e.scrollIntoView({ block: 'center' }); JSON.stringify(e.getBoundingClientRect()) }`, selector))
	if err := json.Unmarshal([]byte(text), &box); err != nil {
		p.t.Fatalf("%s: %s", selector, text)
	}
	for i, kind := range []string{"mousePressed", "mouseMoved", "mouseReleased"} {
		x := box.X + box.Width*[]float64{from, to, to}[i]
		p.do("Input.dispatchMouseEvent", map[string]any{"type": kind, "x": x, "y": box.Y + box.Height/2, "button": "left"}, nil)
	}
}

// Resize sets the viewport size. If phone is true, it emulates a mobile device.
func (p *Page) Resize(width, height int, phone bool) {
	p.t.Helper()
	scale := 1
	if phone {
		scale = 2
	}
	p.do("Emulation.setDeviceMetricsOverride", map[string]any{"width": width, "height": height, "deviceScaleFactor": scale, "mobile": phone}, nil)
}

// Dark sets the preferred color scheme to dark or light.
func (p *Page) Dark(dark bool) {
	p.t.Helper()
	value := map[bool]string{true: "dark", false: "light"}[dark]
	p.do("Emulation.setEmulatedMedia", map[string]any{"features": []map[string]string{{"name": "prefers-color-scheme", "value": value}}}, nil)
}

// TimeZone sets the page's time zone, such as Asia/Kolkata.
func (p *Page) TimeZone(name string) {
	p.t.Helper()
	p.do("Emulation.setTimezoneOverride", map[string]any{"timezoneId": name}, nil)
}

// TrustTestServers makes the browser accept the certificates of httptest servers.
func (p *Page) TrustTestServers() {
	p.t.Helper()
	p.do("Security.setIgnoreCertificateErrors", map[string]any{"ignore": true}, nil)
}

// Save writes a screenshot of the page to a file.
func (p *Page) Save(path string) {
	p.t.Helper()
	var out struct{ Data string }
	p.do("Page.captureScreenshot", map[string]any{"format": "png"}, &out)
	picture, err := base64.StdEncoding.DecodeString(out.Data)
	if err == nil {
		err = os.WriteFile(path, picture, 0o644)
	}
	if err != nil {
		p.t.Fatal(err)
	}
}

// Errors returns the page's errors: exceptions, failed loads and content security policy
// violations.
func (p *Page) Errors() []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return append([]string{}, p.log...)
}
