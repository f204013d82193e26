use super::RegistryCommand::*;
use super::RegistryEvent::*;
use super::*;
use crate::ownership::OwnedBy;

fn cam() -> PathName {
    PathName::new("cam").unwrap()
}

fn view(owner: OwnedBy) -> PathView {
    PathView { agreed: PathOwnership { owner, ..PathOwnership::default() }, is_live: true, ..PathView::default() }
}

fn handle(core: &mut RegistryCore, event: RegistryEvent, view: &PathView) -> Vec<RegistryCommand> {
    core.handle(&cam(), event, view, Now::default())
}

#[test]
fn pending_claim_prevents_release() {
    let mut core = RegistryCore::default();
    let owned = view(OwnedBy::This);
    core.begin_claim(&cam());
    core.begin_claim(&cam());
    core.end_claim(&cam());
    assert_eq!([Unpublished, Closed].map(|event| handle(&mut core, event, &owned)), [[], []]);
    core.end_claim(&cam());
    assert_eq!(handle(&mut core, Closed, &owned), [LetGo]);
    assert_eq!(handle(&mut core, Unpublished, &owned), [HandOver, LetGo]);
    assert_eq!(handle(&mut core, Unpublished, &PathView { overrides: true, ..owned }), [HandOver]);
    assert_eq!(handle(&mut core, Unpublished, &PathView { is_fed: true, ..owned }), []);
}

#[test]
fn standby_is_activated_once_and_never_after_a_later_owner() {
    let mut core = RegistryCore::default();
    let mut relayed = view(OwnedBy::Other);
    relayed.epochs.note_relayed(Epoch(9));
    assert_eq!(handle(&mut core, Promoted(Epoch(5)), &relayed), []);
    assert_eq!(handle(&mut core, Promoted(Epoch(10)), &relayed), [KeepSource, Activate(Epoch(10))]);
    assert_eq!(handle(&mut core, GrantConfirmed(Epoch(10)), &relayed), [KeepSource]);
}

#[test]
fn grant_for_a_publisher_that_has_left_is_released() {
    for event in [ClaimedForStandby(Some(Epoch(5))), Reclaimed(Some(Epoch(5)))] {
        assert_eq!(handle(&mut RegistryCore::default(), event, &PathView::default()), [LetGo]);
    }
}

#[test]
fn path_returns_to_a_standby_that_has_stayed() {
    let mut core = RegistryCore::default();
    let mut check = |best_elsewhere, seconds: u64| {
        let mut view = PathView { active_rank: Some(5), fails_back: true, ..view(OwnedBy::This) };
        view.agreed.best_elsewhere = best_elsewhere;
        core.handle(&cam(), Check, &view, Now::from_micros(seconds * 1_000_000))
    };
    assert_eq!([check(Some(1), 0), check(None, 3), check(Some(1), 4), check(Some(1), 8)], [[]; 4]);
    assert_eq!(check(Some(1), 9), [FailBack]);
}
