//! The attribute `#[decision]`, which keeps the planted bugs of `rafture-node` out of its correct code.

use proc_macro::TokenStream;
use quote::{format_ident, quote};
use syn::{FnArg, ImplItemFn, parse_macro_input, parse_quote};

/// Marks a method that a planted bug can replace.
///
/// The method `name` calls the variant in `testing::planted::name` whose rule is broken. If there is none, it runs its own
/// body. A variant can call that body as `correct_name`.
#[proc_macro_attribute]
pub fn decision(_: TokenStream, method: TokenStream) -> TokenStream {
    let mut correct = parse_macro_input!(method as ImplItemFn);
    let ImplItemFn { attrs, vis, sig, .. } = correct.clone();
    let (name, correct_name) = (&sig.ident, format_ident!("correct_{}", sig.ident));
    let arguments = sig.inputs.iter().filter_map(|input| match input {
        FnArg::Typed(argument) => Some(&argument.pat),
        FnArg::Receiver(_) => None,
    });
    let arguments = quote!(#(#arguments),*);
    (correct.vis, correct.sig.ident) = (parse_quote!(pub(crate)), correct_name.clone());
    let both = quote! {
        #(#attrs)*
        #[inline]
        #vis #sig {
            match crate::testing::planted::variant(&*self, crate::testing::planted::#name) {
                None => self.#correct_name(#arguments),
                Some(variant) => variant(self, #arguments),
            }
        }

        #correct
    };
    both.into()
}
