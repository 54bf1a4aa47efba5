// Clears the visitor whose form was refused, and then offers to go back. It never reloads: if another site
// has sent the form, the browser could repeat it as this site's own, with the cookies that guard against that.
button.onclick = () => history.back();
solve(document.currentScript.dataset.token, (stored) => {
  show(stored ? ["Please send it again", "The site was too busy to process what you sent. Your browser now has priority."] : later, "");
});
