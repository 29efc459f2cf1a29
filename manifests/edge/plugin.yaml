# Traefik interprets these plugins and fetches nothing for them. If one does not load, only the routes that name a plugin
# fail. Give a change a new name, which replaces the pods.
#
# No middleware of Traefik makes an ID or reads the clock.
apiVersion: v1
kind: ConfigMap
metadata:
  name: request-headers-v1
  namespace: bko-apps-edge
data:
  .traefik.yml: |
    displayName: Request headers
    summary: Gives each request an ID and its time of arrival
    type: middleware
    import: shpyrd.io/requestheaders
    testData: {}
  plugin.go: |
    // Package requestheaders sets X-Request-Id and X-Request-Start as Heroku's router does.
    package requestheaders

    import (
      "context"
      "crypto/rand"
      "fmt"
      "net/http"
      "regexp"
      "strconv"
      "time"
    )

    var acceptable = regexp.MustCompile(`^[A-Za-z0-9+/=-]{20,200}$`)

    type Config struct{}

    func CreateConfig() *Config { return &Config{} }

    func New(_ context.Context, next http.Handler, _ *Config, _ string) (http.Handler, error) {
      return &handler{next: next}, nil
    }

    type handler struct{ next http.Handler }

    func (h *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
      id := r.Header.Get("X-Request-Id")
      if !acceptable.MatchString(id) {
        id = uuid()
      }
      r.Header.Set("X-Request-Id", id)
      r.Header.Set("X-Request-Start", strconv.FormatInt(time.Now().UnixMilli(), 10))
      h.next.ServeHTTP(w, r)
    }

    func uuid() string {
      b := make([]byte, 16)
      rand.Read(b)
      b[6] = b[6]&0x0f | 0x40
      b[8] = b[8]&0x3f | 0x80
      return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
    }
---
# Traefik's forwardAuth asks about each request. This plugin decides nothing: it stands before and after that check, and
# repeats for half a second what the console has said of the same credentials. It also removes those spellings of forged
# headers that the list of the middleware `strip` cannot hold.
apiVersion: v1
kind: ConfigMap
metadata:
  name: passes-v2
  namespace: bko-apps-edge
data:
  .traefik.yml: |
    displayName: Passes
    summary: Spares the check of a sign-in that has just succeeded
    type: middleware
    import: shpyrd.io/passes
    testData: {}
  plugin.go: |
    // Package passes has the two ends of the chain recall, forwardAuth, note.
    package passes

    import (
      "context"
      "net/http"
      "regexp"
      "strconv"
      "strings"
      "sync"
      "time"
    )

    const (
      // With the age of the console's own answer, this is how long a lost role still counts.
      lifetime = 500 * time.Millisecond
      // Of a period.
      mostPasses = 2048
      // Of a request's credentials and address together. The console has limits of its own for longer ones.
      longest = 8192
      // The punctuation that a header's name may have beside - _ and . Some servers read each of these as _ too.
      unusual = "!#$%&'*+^`|~"
    )

    // The families of the headers that `strip` removes or Traefik sets, with any separator.
    var guarded = regexp.MustCompile(`(?i)^(x[\W_](shpyrd|forwarded|original|rewrite|real)[\W_]|script\Wname$|path\Winfo$)`)

    // Recall has Credentials, the headers that the check judges. Note has Replaced, those that the check sets or removes.
    type Config struct {
      Credentials []string
      Replaced    []string
    }

    func CreateConfig() *Config { return &Config{} }

    // A pass has what a request had after the check, and where it went from there.
    type pass struct {
      headers http.Header
      next    http.Handler
    }

    // A question is answered into the passes of the period in which it was asked, so a slow answer gains no time.
    type question struct {
      key    string
      passes map[string]*pass
    }

    // The key of a question in a request's context.
    const asked = "shpyrd.io/passes"

    var (
      lock    sync.Mutex
      routers int
      ends    time.Time
      passes  map[string]*pass
    )

    // ForwardAuth has no setting for its connections. It uses Go's default transport, which keeps only two to a host, so
    // a third question at a time would resolve the console's name and connect. This runs before any route exists.
    func init() {
      if transport, ok := http.DefaultTransport.(*http.Transport); ok {
        transport.MaxIdleConnsPerHost = transport.MaxIdleConns
      }
    }

    // New is called for each router, at each reload. So a pass counts neither at another route, nor at a changed one.
    func New(_ context.Context, next http.Handler, config *Config, _ string) (http.Handler, error) {
      if len(config.Credentials) == 0 {
        return note(next, config.Replaced), nil
      }
      lock.Lock()
      routers++
      router := strconv.Itoa(routers) + " "
      lock.Unlock()
      return recall(next, router, config.Credentials), nil
    }

    func recall(check http.Handler, router string, credentials []string) http.HandlerFunc {
      return func(w http.ResponseWriter, r *http.Request) {
        for name := range r.Header {
          if strings.ContainsAny(name, unusual) && guarded.MatchString(name) {
            delete(r.Header, name)
          }
        }
        // No header has a line break.
        key, uri := router+r.Host, r.URL.RequestURI()
        for _, name := range credentials {
          if lines := r.Header[name]; len(lines) > 0 {
            key += "\r" + name + ":" + strings.Join(lines, "\n")
          }
        }
        // The console itself answers these paths.
        if strings.HasPrefix(uri, "/.shpyrd/") || len(key)+len(uri) > longest {
          check.ServeHTTP(w, r)
          return
        }
        lock.Lock()
        if now := time.Now(); now.After(ends) {
          ends = now.Add(lifetime)
          passes = map[string]*pass{}
        }
        present := passes
        found := present[key]
        lock.Unlock()
        if found == nil {
          check.ServeHTTP(w, r.WithContext(context.WithValue(r.Context(), asked, &question{key, present})))
          return
        }
        for name, lines := range found.headers {
          if len(lines) == 0 {
            delete(r.Header, name)
          } else {
            r.Header[name] = lines
          }
        }
        // As forwardAuth does.
        r.RequestURI = uri
        found.next.ServeHTTP(w, r)
      }
    }

    // Only a request that the check has let through gets here. Strangers take no room, since they have no name.
    func note(next http.Handler, replaced []string) http.HandlerFunc {
      return func(w http.ResponseWriter, r *http.Request) {
        if open, ok := r.Context().Value(asked).(*question); ok && r.Header.Get("X-Shpyrd-User") != "" {
          headers := http.Header{}
          for _, name := range replaced {
            headers[name] = r.Header[name]
          }
          noted := &pass{headers.Clone(), next}
          lock.Lock()
          if len(open.passes) < mostPasses {
            open.passes[open.key] = noted
          }
          lock.Unlock()
        }
        next.ServeHTTP(w, r)
      }
    }
