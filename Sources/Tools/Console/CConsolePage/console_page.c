// The compiler lists embedded files as dependencies, so a change to one of them rebuilds this file. The arrays hold no pointers:
// they need no relocation, and cost a process that does not read them no memory.
#include "console_page.h"

#include <string.h>

#pragma clang diagnostic ignored "-Wc23-extensions"

static const unsigned char index_html[] = {
#embed "web/index.html"
};
static const unsigned char console_css[] = {
#embed "web/console.css"
};
static const unsigned char icon_svg[] = {
#embed "web/icon.svg"
};
static const unsigned char main_js[] = {
#embed "web/main.js"
};
static const unsigned char api_js[] = {
#embed "web/api.js"
};
static const unsigned char dom_js[] = {
#embed "web/dom.js"
};
static const unsigned char format_js[] = {
#embed "web/format.js"
};
static const unsigned char cluster_js[] = {
#embed "web/cluster.js"
};
static const unsigned char charts_js[] = {
#embed "web/charts.js"
};
static const unsigned char backups_js[] = {
#embed "web/backups.js"
};
static const unsigned char tree_js[] = {
#embed "web/tree.js"
};
static const unsigned char key_js[] = {
#embed "web/key.js"
};
static const unsigned char prefix_js[] = {
#embed "web/prefix.js"
};
static const unsigned char leases_js[] = {
#embed "web/leases.js"
};
static const unsigned char activity_js[] = {
#embed "web/activity.js"
};

#define MATCH(text, array) \
    if (strcmp(name, text) == 0) return (console_file){array, sizeof array}

console_file console_page_file(const char *name) {
    MATCH("index.html", index_html);
    MATCH("console.css", console_css);
    MATCH("icon.svg", icon_svg);
    MATCH("main.js", main_js);
    MATCH("activity.js", activity_js);
    MATCH("api.js", api_js);
    MATCH("dom.js", dom_js);
    MATCH("format.js", format_js);
    MATCH("cluster.js", cluster_js);
    MATCH("charts.js", charts_js);
    MATCH("backups.js", backups_js);
    MATCH("tree.js", tree_js);
    MATCH("key.js", key_js);
    MATCH("prefix.js", prefix_js);
    MATCH("leases.js", leases_js);
    return (console_file){NULL, 0};
}
