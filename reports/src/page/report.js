// Parts of all pages: buttons that copy a command, filters, and the steps of the orders that a counterexample shows.
{
  for (const button of document.querySelectorAll("button[data-copy]")) {
    if (!navigator.clipboard) continue;
    button.hidden = false;
    button.addEventListener("click", async () => {
      await navigator.clipboard.writeText(document.getElementById(button.dataset.copy).textContent);
      button.textContent = "Copied";
      setTimeout(() => { button.textContent = "Copy"; }, 1500);
    });
  }
  // After Back, Chromium shows the page as it was left: with the later choice above the earlier list.
  addEventListener("pageshow", () => document.querySelector("form.filters")?.reset());
  // The drawing shows one order at a time. Pointing at a step of the list highlights it in the drawing.
  const orders = [...document.querySelectorAll(".order")];
  const chooseOrder = (number) => {
    orders.forEach((order, at) => order.classList.toggle("chosen", at === number));
    for (const group of document.querySelectorAll("g[data-order]")) group.toggleAttribute("hidden", Number(group.dataset.order) !== number);
  };
  orders.forEach((order, number) => {
    order.querySelector("button").addEventListener("click", () => chooseOrder(number));
    for (const step of order.querySelectorAll("li[data-step]")) {
      const highlight = (isOn) => {
        chooseOrder(number);
        step.classList.toggle("lit", isOn);
        document.querySelector(`g[data-order="${number}"] [data-step="${step.dataset.step}"]`)?.classList.toggle("lit", isOn);
      };
      step.addEventListener("pointerenter", () => highlight(true));
      step.addEventListener("pointerleave", () => highlight(false));
    }
  });
  if (orders.length) chooseOrder(0);
}
