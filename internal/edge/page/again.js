// Repeats the page's request. A reload would name the page itself as the referrer, and would make another site's
// link look like this site's own. Returning to the history entry keeps both, so the page opens a copy of itself,
// which goes back. If the response is a download, that copy stays in the tab.
// biome-ignore lint/correctness/noUnusedVariables: render.go appends the script that calls it
const again = () => {
  const pushes = self.navigation && self === top;
  // The timer covers a browser that opens no blob.
  setTimeout(() => location.reload(), pushes ? 5000 : 0);
  if (pushes) navigation.navigate(URL.createObjectURL(new Blob([document.documentElement.outerHTML], { type: "text/html" })), { history: "push" });
};
